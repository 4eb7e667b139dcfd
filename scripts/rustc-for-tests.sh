#!/bin/sh
# The compiler of `make test`. It leaves test programs unoptimised; the libraries and the program that they test stay as they are.
# Cargo has one level for all targets of a crate, so plain `cargo test` optimises each crate again for its unit tests, for minutes.
case " $* " in
  # These tests compute in their own code for longer than it takes to optimise it.
  *" --crate-name acl "*) exec "$@" ;;
  # `make lint` has the warnings.
  *" --test "*) exec "$@" -C opt-level=0 --cap-lints allow ;;
  *) exec "$@" ;;
esac
