# For the scripts that have steps: `step NAME COMMAND…` runs one, and the time of each is printed at the end, also after a failure.

step_times=""

step() {
  local name=$1 began=$SECONDS code=0
  shift
  printf '\n== %s (%s)\n' "$name" "$(date +%H:%M:%S)"
  "$@" || code=$?
  step_times+=$(printf '%5d s  %s' $((SECONDS - began)) "$name")$'\n'
  if ((code != 0)); then
    print_step_times
    echo "== failed: $name" >&2
    exit "$code"
  fi
}

print_step_times() { printf '\n%s%5d s  in all\n' "$step_times" "$SECONDS"; }
