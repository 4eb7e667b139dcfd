#!/usr/bin/env bash
# The C++ compiler that cargo calls (.cargo/config.toml). It compiles RocksDB in a few large units, and passes all else to `c++`.
#
# RocksDB's headers cost more than its code, and a unit reads them once. RocksDB supports such builds (`make unity.a`).
# The crate asks for one file at a time: the first file of a unit gets the code of the whole unit, the others get empty objects.
set -euo pipefail

# Twelve units: enough for several cores, and a compiler needs about 2 GiB for the largest.
files_in_unit=30
list=rocksdb_lib_sources.txt

source=${!#}
[[ $source == rocksdb/*.cc && -f $list ]] || exec c++ "$@"
files=($(grep -v build_version.cc "$list"))
for ((index = 0; index < ${#files[@]}; index++)); do
  [[ rocksdb/${files[index]} != "$source" ]] || break
done
((index < ${#files[@]})) || exec c++ "$@"

flags=()
while (($# > 1)); do
  case $1 in
    -o) object=$2; shift ;;
    # RocksDB's own releases are built with -O2.
    -O3) flags+=(-O2) ;;
    *) flags+=("$1") ;;
  esac
  shift
done

((index % files_in_unit == 0)) || exec c++ "${flags[@]}" -w -x c++ /dev/null -o "$object"

# Cargo asks again in each new clone, because this script's path differs. The same unit is not compiled twice.
unit=$(echo "// $(c++ --version | sed -n 1p) ${flags[*]}"; printf '#include "%s"\n' "${files[@]:index:files_in_unit}")
if ! [[ -f $object.unit.o && $(<"$object.unit.cc") == "$unit" ]]; then
  rm -f "$object.unit.o"
  echo "$unit" >"$object.unit.cc"
  c++ "${flags[@]}" -w "$object.unit.cc" -o "$object.part"
  mv "$object.part" "$object.unit.o"
fi
cp "$object.unit.o" "$object"
