#!/usr/bin/env bash
# Installs packages from conda-forge into a directory of their own:  conda.sh DIRECTORY PACKAGE...
# It needs no root, and changes no environment of the user's. If it fails, its last line says why.
set -euo pipefail

# The downloads take seconds. Past this limit, compiling is the quicker way.
seconds=180

directory=$1
shift
# In an interactive shell these three are often functions, which name their program in a variable.
for candidate in micromamba "${MAMBA_EXE:-}" mamba conda "${CONDA_EXE:-}"; do
  program=$(command -v "$candidate") || continue
  # What an interrupted installation has left.
  rm -rf "$directory"
  said=$(timeout $seconds "$program" create --yes --quiet --prefix "$directory" --override-channels --channel conda-forge "$@" 2>&1) && exit
  rm -rf "$directory"
  tail -n 5 <<<"$said" >&2
  echo "${program##*/} could not install $* within $seconds s" >&2
  exit 1
done
echo "neither micromamba nor conda is installed" >&2
exit 1
