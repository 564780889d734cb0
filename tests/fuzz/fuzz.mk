# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

# The build of fuzz.sh, in its directory; top is the top of the source.

CC = clang-19
packages = fuse3 glib-2.0 json-glib-1.0 libmicrohttpd blkid libnbd libudev liburing \
	libxxhash zlib
CPPFLAGS := -DG_LOG_DOMAIN='"dmio"' -Iconfigured -I$(top)/lib -I$(top)/plugin -I$(top)/tests/lib \
	$(shell pkg-config --cflags $(packages))
CFLAGS = -std=gnu23 -pthread -g -O1 -fno-omit-frame-pointer \
	-fsanitize=address,undefined,fuzzer-no-link -fno-sanitize-recover=all
LDLIBS := $(shell pkg-config --libs $(packages)) -lm

# One archive has all of the product that needs neither nbdkit nor a main of its own, and what the
# targets share.  A target gets only the members that it uses.
sources := $(shell cd $(top) && find lib plugin -name '*.c' | sort | \
	xargs grep -LE '<nbdkit-plugin.h>|^main ') \
	$(addprefix tests/fuzz/,fuzz.c log-image.c report-error.c sparse-device.c sums-image.c)
objects = $(sources:%.c=objects/%.o)

.SECONDARY:

fuzz-%: objects/tests/fuzz/fuzz-%.o libdmio.a
	$(CC) $(CFLAGS) -fsanitize=fuzzer -o $@ $^ $(LDLIBS)

seeds-%: objects/tests/fuzz/write-seeds.o objects/tests/fuzz/fuzz-%.o libdmio.a
	$(CC) $(CFLAGS) -o $@ $^ $(LDLIBS)

libdmio.a: $(objects)
	rm -f $@
	$(AR) qcs $@ $^

objects/%.o: $(top)/%.c
	mkdir -p $(@D)
	$(CC) $(CPPFLAGS) $(CFLAGS) -MMD -MP -c -o $@ $<

-include $(sort $(wildcard $(objects:.o=.d) objects/tests/fuzz/*.d))
