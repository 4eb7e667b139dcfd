# Functions of jq that jaq lacks or defines otherwise. tests/jq compares them with jq.

def tonumber: _number;
def add: _sum;
def add(f): [f] | _sum;
def gamma: lgamma;
def _reversed: reverse;
def reverse: if . == null then [] elif isstring then explode | _reversed | implode else _reversed end;
def flatten($levels):
  def level($left): .[] | if isarray and $left >= 1 then level($left - 1) end;
  if $levels < 0 then error("flatten needs a depth of 0 or more") else [level($levels)] end;
def flatten: if isobject then [.[]] end | [recurse(arrays[]) | select(isarray | not)];
def transpose: [range(map(length) | max // 0) as $column | map(.[$column])];

def delpaths($all): del(getpath($all[]));
def leaf_paths: paths(scalars);
def pick(f): reduce path_value(f) as [$where, $found] (null; getpath($where) = $found);
def walk(f): def visit: if isarray then [.[] | visit] elif isobject then .[] |= visit end | f; visit;

def from_entries: [{}, (.[] | {(.key // .Key // .name // .Name): .[if has("value") then "value" else "Value" end]})] | _sum;
def with_entries(f): [to_entries[] | f] | from_entries;
def IN(all): . as $wanted | isempty(all | select(. == $wanted)) | not;
def IN(some; all): [all] as $all | any(some; IN($all[]));
def INDEX(rows; key): [{}, (rows | {"\(key)": .})] | _sum;
def INDEX(key): INDEX(.[]; key);

def join($between): [.[] | $between, if . == null then "" else tostring end] | .[1:] | _sum // "";
def _replaced($old; $new): split($old) | join($new);
def _cells(text): if isarray then . else error("a row has to be an array") end
  | map(if isstring then text elif . >= [] then error("a cell cannot be an array or an object") elif isnan then null end);
def @csv: _cells("\"" + _replaced("\""; "\"\"") + "\"") | join(",");
def @tsv: _cells(_replaced("\\"; "\\\\") | _replaced("\t"; "\\t") | _replaced("\n"; "\\n") | _replaced("\r"; "\\r")) | join("\t");
def trimstr($ends): rtrimstr($ends) | ltrimstr($ends);

def todate: if isnumber then floor end | strftime("%Y-%m-%dT%H:%M:%SZ");
def todateiso8601: todate;
