# librdkafka ignores cargo's profile, and is always compiled with -O2 -g. In the quick build that would cost a minute more.
# Each `make` that cargo starts reads this file first (.cargo/config.toml).
ifeq ($(CARGO_PKG_NAME) $(PROFILE),rdkafka-sys debug)
%.o: CFLAGS += -O0 -g0
endif
