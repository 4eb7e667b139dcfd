# Chooses what CI runs of the tests that are too long for every run. The commit decides, so that a run can be repeated.
#
# Those tests are divided into six parts, and the seeds into ten. The number of commits up to HEAD picks one of each. So ten commits in a
# row run everything. QUARTET_CI_SHARE repeats the share that a run has printed.

seed_parts=10
all_seeds=10000 all_node_seeds=500

# For each part: a check that takes long, or none. Then the parts of the tests on
# Kubernetes, in the order of its run.sh. `production` takes longest, so it goes with the shortest check. The lines of
# .config/long-tests.txt are dealt out to the parts in turn.
part_extras=(none none none rustdoc planted-bugs tenants)
part_on_kubernetes=("one-node written" "one-machine upgrades" listener values production proof)
parts=${#part_extras[@]}

number_of_commit() {
  if [[ $(git rev-parse --is-shallow-repository) == true ]]; then
    # Such a clone cannot count its commits.
    echo $((16#$(git rev-parse --short=7 HEAD)))
  else
    git rev-list --count HEAD
  fi
}

# Sets `share`, and what it includes.
choose_share() {
  share=${QUARTET_CI_SHARE:-$(($(number_of_commit) % (parts * seed_parts)))}
  [[ $share =~ ^(0|[1-9][0-9]{0,8})$ ]] || { echo "QUARTET_CI_SHARE is \`$share\`: write the number that a run has printed" >&2; exit 2; }
  share_extra=${part_extras[share % parts]}
  read -ra share_on_kubernetes <<<"${part_on_kubernetes[share % parts]}"
  mapfile -t share_long_tests < <(long_tests | awk -v parts="$parts" -v part=$((share % parts)) '(NR - 1) % parts == part')
  share_seeds=$((all_seeds / seed_parts)) share_node_seeds=$((all_node_seeds / seed_parts))
  share_first_seed=$((share % seed_parts * share_seeds + 1)) share_first_node_seed=$((share % seed_parts * share_node_seeds + 1))
}

long_tests() { grep -v '^#' .config/long-tests.txt; }

describe_share() {
  echo "This is share $share of the long tests. To repeat it: QUARTET_CI_SHARE=$share make test-all ARGS=--ci"
  printf '  %s\n' "${share_long_tests[@]}"
  case $share_extra in
    rustdoc) echo "  rustdoc" ;;
    planted-bugs) echo "  the check that no node compiles with planted bugs" ;;
    tenants) echo "  the protocol as two tenants on one node, and across a kill" ;;
  esac
  echo "  on Kubernetes: ${share_on_kubernetes[*]}"
  echo "  $share_seeds seeds of the core from $share_first_seed on, and $share_node_seeds of whole nodes from $share_first_node_seed on"
}
