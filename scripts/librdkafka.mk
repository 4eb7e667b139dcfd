# librdkafka ignores cargo's profile, and is always compiled with -O2 -g. In the quick build that would cost a minute more.
# Each `make` that cargo starts reads this file first (.cargo/config.toml).
ifeq ($(CARGO_PKG_NAME) $(PROFILE),rdkafka-sys debug)
%.o: CFLAGS += -O0 -g0 -w
# Most files spend half of their time on one header, so GCC precompiles it. A file that defines a feature macro must read it by itself.
ifeq ($(shell uname -s) $(notdir $(CURDIR)),Linux src)
quartet_with_header := $(patsubst %.c,%.o,$(shell grep -L 'define _' $$(grep -l '"rdkafka_int.h"' rdkafka_*.c)))
$(quartet_with_header): private CFLAGS += -include rdkafka_int.h
$(quartet_with_header): rdkafka_int.h.gch
rdkafka_int.h.gch: ; $(CC) $(CPPFLAGS) $(CFLAGS) -O0 -g0 -w -x c-header rdkafka_int.h -o $@
endif
else ifeq ($(CARGO_PKG_NAME) $(DEBUG),rdkafka-sys false)
# A release drops the debug information anyway.
%.o: CFLAGS += -g0
endif

# Both builds must accept the same certificates of Kafka brokers, although their OpenSSL differs.
ifeq ($(CARGO_PKG_NAME),rdkafka-sys)
quartet_names := $(dir $(lastword $(MAKEFILE_LIST)))librdkafka-names.h
rdkafka_ssl.o: private CFLAGS += -iquote . -include "$(quartet_names)"
endif
