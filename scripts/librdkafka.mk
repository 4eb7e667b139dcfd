# librdkafka ignores cargo's profile, and is always compiled with -O2 -g. In the quick build that would cost a minute more.
# Each `make` that cargo starts reads this file first (.cargo/config.toml).
ifeq ($(CARGO_PKG_NAME) $(PROFILE),rdkafka-sys debug)
%.o: CFLAGS += -O0 -g0
endif

# librdkafka 2.16 skips to a wrong place behind a batch with a wrong checksum, and aborts the process. Each node would take the link in turn,
# and die. So this mends the copy that cargo builds. Only that copy checks checksums by default, and links leave the default as it is.
ifeq ($(CARGO_PKG_NAME) $(wildcard rdkafka_conf.c),rdkafka-sys rdkafka_conf.c)
$(shell sed -i '/rd_kafka_buf_skip_to/s/, crc_len/, len_start + hdr.Length/' rdkafka_msgset_reader.c && \
  sed -i '/"check.crcs"/,/}/s/0, 1, 0}/0, 1, 1}/' rdkafka_conf.c)
endif
