/* dmio
 * Copyright the dmio authors
 * SPDX-License-Identifier: BSD-3-Clause
 */

/* The mirrors that the XML of a libvirt guest names. */

#ifndef DMIO_ATTACH_LIBVIRT_XML_H
#define DMIO_ATTACH_LIBVIRT_XML_H

#include <stdio.h>

#include <glib.h>

/* Maps the name of each mirror to the cache mode of its disk, or to "".  Exits on an error. */
extern GTree *libvirt_read_disks (FILE *input);

#endif /* DMIO_ATTACH_LIBVIRT_XML_H */
