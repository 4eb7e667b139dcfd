# For the scripts that run tests in steps. A step that fails does not stop the later ones, and `report` sums all up.

# The output of each step stays here, with the lists that `report` prints. They are files, since steps also run in the background.
steps=${CARGO_TARGET_DIR:-target}/logs/$(basename "$0" .sh)
rm -rf "$steps"
mkdir -p "$steps"
touch "$steps"/{times,failed,not-run}

# step NAME COMMAND...
step() {
  local name=$1 began=$SECONDS code
  shift
  printf '\n== %s (%s)\n' "$name" "$(date +%H:%M:%S)"
  "$@" 2>&1 | tee "$steps/${name// /-}.log" && code=0 || code=$?
  printf '%5d s  %s\n' $((SECONDS - began)) "$name" >>"$steps/times"
  ((code == 0)) || { echo "FAILED: $name"; failures "$steps/${name// /-}.log"; } >>"$steps/failed"
}

# A step that runs beside others. It prints one line at its end, and its whole output if it has failed.
quiet_step() {
  local began=$SECONDS log=$steps/${1// /-}.log
  if "${@:2}" >"$log" 2>&1; then
    printf '%5d s  ok  %s\n' $((SECONDS - began)) "$1"
  else
    printf '\n== FAILED: %s\n%s\n\n' "$1" "$(<"$log")"
    printf 'FAILED: %s\n%s\n' "$1" "$(failures "$log")" >>"$steps/failed"
  fi
}

plain() { sed 's/\x1b[[(][0-9;]*[mB]//g' "$@"; }

# The lines of a step's output that name what has failed. A CI service may show only the end of a run.
failures() {
  plain "$1" | awk '
    # The line before a failed command of a guide is its error, and the lines after "Caused by" are the causes.
    /\.md:[0-9]+: exit code / { show(previous) }
    /^---- |^error|^ +(FAIL|SIG[A-Z]+|TIMEOUT) \[|panicked at|^ *Error: |signal: / { show($0) }
    /\.md(:[0-9]+: (exit code|not said)|: .* does not say)/ || NR <= causes_end { show($0) }
    /^ *Caused by:/ { causes_end = NR + 2 }
    # The error of a protocol case, and the message of a panic, are on the next line.
    /^---- |panicked at/ { causes_end = NR + 1 }
    { previous = $0 }
    function show(line) { if (line ~ /[^ ]/ && !seen[line]++ && ++lines <= 20) print "  " substr(line, 1, 400) }'
}

# A step that the later ones cannot do without.
required_step() {
  step "$@"
  ! grep -qxF "FAILED: $1" "$steps/failed" || report
}

not_run() { echo "not run: $1" >>"$steps/not-run"; }

# Prints the times, what has not run or has failed, and the counts of cargo's and nextest's closing lines. After a failure it ends the script.
report() {
  printf '\n%s\n%5d s  in all; the output is in %s\n\n' "$(<"$steps/times")" "$SECONDS" "$steps"
  cat "$steps"/{not-run,failed}
  plain "$steps"/*.log | awk -v steps="$(grep -c ^FAILED "$steps/failed")" '
    /^test result: |^ +Summary \[/ {
      for (i = 2; i <= NF; i++) {
        if ($i ~ /^passed/) passed += $(i - 1)
        if ($i ~ /^(failed|timed)/) failed += $(i - 1)
        if ($i ~ /^(ignored|skipped)/) skipped += $(i - 1)
      }
    }
    # A crash or a lint fails its step without a count.
    END { printf "%d passed, %d failed, %d skipped\n", passed, (failed > steps ? failed : steps), skipped }'
  [[ ! -s $steps/failed ]] || exit 1
}
