# The reader's shell, as far as it judges: sourced by what `stage.rs` writes. A command that fails ends it, unless its line in the guide
# has the words `exit code N` for that code.
set -m -o pipefail

# How a command ended: code, file and line, command.
ended() {
  local file=${2%:*} line=${2##*:}
  [ "$1" = 141 ] && return                    # the reader of a pipe has read enough
  [[ $3 = ". /tmp/guide/"* ]] && return       # a block ends as its last command, which was judged
  sed -n "${line}p" "$file" | grep -q "exit code $1\b" && return
  echo "$guide:$line: exit code $1: $3"
  # A node in the background may be the cause, and its log goes with the machine.
  grep -rIsh -B 12 -A 3 -E '^error|panicked at' --include='*log' . /tmp/*.log | tail -n 80
  jobs
  exit 1
}
trap 'ended $? "${BASH_SOURCE[0]}:$LINENO" "$BASH_COMMAND"' ERR

# Asks until a command says something: `until_says WORDS COMMAND…`.
until_says() {
  local words=$1 tries
  shift
  for tries in $(seq 200); do
    "$@" 2>&1 | grep -q -e "$words" && return
    sleep 0.1
  done
  echo "$guide: \`$*\` does not say: $words"; "$@"
  exit 1
}

# What a block has left in the background must not be wrong usage, or no command at all. A node that is removed may end with 1.
settled() {
  local jobs
  jobs=$(jobs -l)
  if grep -E ' Exit (2|126|127) ' <<<"$jobs"; then
    echo "$guide:$1: that was no command in the background"
    exit 1
  fi
}

# Opens another terminal: `terminal LINE`.
terminal() {
  : >"/tmp/said/$1"
  bash "/tmp/guide/$1" >"/tmp/said/$1" 2>&1 </dev/null &
  terminals[$1]=$!
  disown
}

# Ctrl-C in another terminal, once it has said what it should: `closed LINE WORDS`.
closed() {
  until_says "$2" cat "/tmp/said/$1"
  kill -INT -- "-${terminals[$1]}" 2>/dev/null || true
}
declare -A terminals
