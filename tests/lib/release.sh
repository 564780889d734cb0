# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash

debian_archive ()
{
  # shellcheck disable=SC2016
  apt-get indextargets --format '$(SITE)' 'Created-By: Packages' 'Origin: Debian' 'Label: Debian' 2>/dev/null |
    sed -n 1p
}

# unpack_kernel RELEASE DIRECTORY: the cloud kernel of that release of Debian, with its modules.  Nothing is installed.
unpack_kernel ()
{
  local package options=(-o "Dir::Etc::SourceList=$2/list" -o Dir::Etc::SourceParts=/dev/null -o "Dir::State::Lists=$2/lists"
                         -o Dir::State::Status=/dev/null -o "Dir::Cache=$2" -o Acquire::Languages=none
                         -o Acquire::Retries=3 -o APT::Default-Release= -o "APT::Sandbox::User=$(id -un)")

  mkdir -p "$2/lists"
  echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $(debian_archive) $1 main" > "$2/list"
  timeout -k 5 600 apt-get -qq "${options[@]}" update
  package=$(apt-cache "${options[@]}" depends linux-image-cloud-amd64 | sed -n 's/.*Depends: \(linux-image-\)/\1/p')
  env -C "$2" timeout -k 5 600 apt-get -qq "${options[@]}" download "$package"
  dpkg-deb --extract "$2"/*.deb "$2"
  [ -e "$2/lib" ] || ln -s usr/lib "$2/lib"
  depmod --basedir "$2" "${package#linux-image-}"
}

# make_release RELEASE DIRECTORY [ARGUMENT...]: a new system of that release of Debian, from where this system has its
# packages.  The arguments are for debootstrap.
make_release ()
{
  local from
  from=$(debian_archive)
  # What it mounts, and may leave if it is ended, is in a namespace.
  timeout -k 5 900 unshare --mount debootstrap --variant=minbase "${@:3}" "$1" "$2" ${from:+"$from"}
}
