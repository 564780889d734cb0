# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

AC_PREREQ([2.71])
AC_INIT([dmio], [0.7.0])
AC_CONFIG_SRCDIR([lib/dm-io.h])
AC_CONFIG_AUX_DIR([build-aux])
AC_CONFIG_MACRO_DIRS([m4])
AC_REQUIRE_AUX_FILE([tap-driver.sh])
AM_INIT_AUTOMAKE([1.16 foreign subdir-objects -Wall -Wno-portability])
AM_SILENT_RULES([yes])

is_new_compiler ()
{
  $1 -E - >/dev/null 2>&1 <<END
#if defined __clang__ ? __clang_major__ < 19 : __GNUC__ < 16
#error
#endif
END
}

dnl Unless the user has named a compiler, take the first that is new enough.
for candidate in "${host_alias:+$host_alias-}gcc" gcc-16 clang clang-19; do
  AS_IF([test -z "$CC" && is_new_compiler "$candidate"], [CC=$candidate])
done
AC_PROG_CC
AS_IF([! is_new_compiler "$CC"],
      [AC_MSG_ERROR([$CC is too old: dmio is written in C23, and needs GCC 16 or clang 19.  Name one with CC=, or install the package clang-19])])
CC="$CC -std=gnu23"
AC_USE_SYSTEM_EXTENSIONS
AC_SYS_LARGEFILE

dnl A set of up to 64 regions is an unsigned long.
AC_COMPUTE_INT([sizeof_long], [sizeof (long)])
AS_IF([test "x$sizeof_long" != x8],
      [AC_MSG_ERROR([dmio is only for 64-bit machines: a set of 64 regions has to fit into a long, which has $sizeof_long bytes here])])

AC_PROG_AWK
AM_PROG_AR
LT_INIT([disable-static])

AC_PATH_PROG([POD2MAN], [pod2man], [no])
AS_IF([test "x$POD2MAN" = xno],
      [AC_MSG_ERROR([pod2man is needed for the man pages (package perl)])])

PKG_PROG_PKG_CONFIG([0.29])
PKG_CHECK_MODULES([GLIB], [glib-2.0 >= 2.74])
PKG_CHECK_MODULES([NBDKIT], [nbdkit >= 1.32])
PKG_CHECK_MODULES([LIBNBD], [libnbd >= 1.14])
PKG_CHECK_MODULES([LIBURING], [liburing >= 2.3])
PKG_CHECK_MODULES([LIBXXHASH], [libxxhash >= 0.8])
PKG_CHECK_MODULES([LIBBLKID], [blkid >= 2.38])
PKG_CHECK_MODULES([LIBUDEV], [libudev])
PKG_CHECK_MODULES([ZLIB], [zlib])
PKG_CHECK_MODULES([JSON_GLIB], [json-glib-1.0 >= 1.6])
PKG_CHECK_MODULES([MICROHTTPD], [libmicrohttpd >= 0.9.75])
PKG_CHECK_MODULES([FUSE], [fuse3 >= 3.14])

AC_ARG_ENABLE([csi],
  [AS_HELP_STRING([--enable-csi], [build dmio-csi, for Kubernetes (default: if possible)])])
csi=no
AS_IF([test "$enable_csi" != no], [
  AC_PATH_PROG([PROTOC_C], [protoc-c])
  PKG_CHECK_MODULES([CSI], [libnghttp2 libprotobuf-c], [test -z "$PROTOC_C" || csi=yes], [:])
])
AS_IF([test "$enable_csi:$csi" = yes:no],
  [AC_MSG_ERROR([dmio-csi needs libnghttp2-dev, libprotobuf-c-dev and protobuf-c-compiler])])
AM_CONDITIONAL([CSI], [test $csi = yes])

dnl On x86, libxxhash can be built to choose vector instructions when it runs.
saved_LIBS=$LIBS
LIBS="$LIBS $LIBXXHASH_LIBS"
AC_CHECK_HEADER([xxh_x86dispatch.h], [AC_CHECK_FUNCS([XXH3_64bits_dispatch])])
LIBS=$saved_LIBS

dnl The compiler checks the formats of nbdkit_error only if it is told
dnl that printf knows %m.
AC_COMPILE_IFELSE([AC_LANG_PROGRAM([[
#include <features.h>
#ifndef __GLIBC__
#error
#endif
]])], [AC_DEFINE([HAVE_VFPRINTF_PERCENT_M], [1],
                 [Define if vfprintf knows %m.])])

AC_ARG_WITH([plugindir],
  [AS_HELP_STRING([--with-plugindir=DIR],
    [where nbdkit looks for plugins (default: as nbdkit's pkg-config says)])],
  [plugindir=$withval],
  [PKG_CHECK_VAR([plugindir], [nbdkit], [plugindir], [],
    [AC_MSG_ERROR([nbdkit does not say where its plugins are; use --with-plugindir])])])
AC_SUBST([plugindir])

AC_ARG_ENABLE([gcc-warnings],
  [AS_HELP_STRING([--enable-gcc-warnings],
    [many warnings, and treat them as errors])],
  [], [enable_gcc_warnings=no])
WARN_CFLAGS="-Wall"
AS_IF([test "x$enable_gcc_warnings" != xno],
  [WARN_CFLAGS="-Wall -Wextra -Wno-unused-parameter -Wshadow -Wvla \
-Wstrict-prototypes -Wmissing-prototypes -Wold-style-definition \
-Wpointer-arith -Wwrite-strings -Wformat=2 -Wundef -Wdate-time -Werror"
   dnl clang objects to fields that are left zero even after a designator.
   AC_CHECK_DECL([__clang__], [WARN_CFLAGS="$WARN_CFLAGS -Wno-missing-field-initializers"])])
AC_SUBST([WARN_CFLAGS])

AC_ARG_ENABLE([sanitizer],
  [AS_HELP_STRING([--enable-sanitizer=LIST],
    [address,undefined or thread])],
  [], [enable_sanitizer=no])
SANITIZER_CFLAGS=
SANITIZER_PRELOAD=
AS_CASE([$enable_sanitizer],
  [no], [],
  [*thread*], [sanitizer_runtime=tsan],
  [*address*], [sanitizer_runtime=asan],
  [AC_MSG_ERROR([--enable-sanitizer wants address,undefined or thread])])
AS_IF([test "x$enable_sanitizer" != xno],
  [SANITIZER_CFLAGS="-fsanitize=$enable_sanitizer -fno-omit-frame-pointer -fno-sanitize-recover=all"
   AC_CHECK_DECL([__clang__],
     [SANITIZER_PRELOAD=$($CC -print-file-name=libclang_rt.$sanitizer_runtime-$host_cpu.so)
      CC="$CC -shared-libsan"],
     [SANITIZER_PRELOAD=$($CC -print-file-name=lib$sanitizer_runtime.so)])
   dnl The runtime of a compiler is not always where the dynamic linker looks.
   LDFLAGS="$LDFLAGS -Wl,-rpath,$(dirname "$(realpath "$SANITIZER_PRELOAD")")"])
AC_SUBST([SANITIZER_CFLAGS])
AC_SUBST([SANITIZER_PRELOAD])
AM_CONDITIONAL([SANITIZER], [test "x$enable_sanitizer" != xno])

AC_CONFIG_HEADERS([config.h])
AC_CONFIG_FILES([
  Makefile
  lib/Makefile
  lib/libdmio.pc
  plugin/Makefile
  examples/Makefile
  tests/Makefile
])
AC_OUTPUT

AS_ECHO(["
dmio $PACKAGE_VERSION

  prefix        $prefix
  plugindir     $plugindir (from nbdkit or --with-plugindir, not from --prefix)
  compiler      $CC $CFLAGS
  warnings      $enable_gcc_warnings
  sanitizer     $enable_sanitizer
  dmio-csi      $csi

Now type 'make', and 'make check' to run the tests.
"])
