//! The SQL that writes a batch. Names are always quoted, and values are always parameters.

use super::OF_THE_SERVER;
use super::deaths::DeathsShown;
use super::rows::ARRAYS;
use super::tables::{Layout, Tables};

pub(super) fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

pub(super) fn literal(text: &str) -> String {
    format!("E'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

fn list(items: impl IntoIterator<Item = String>) -> String {
    items.into_iter().collect::<Vec<_>>().join(", ")
}

/// The names and SQL types of a batch's arrays: the standard arrays, and then one text array for each of `fields` fields.
fn arrays(fields: usize) -> impl Iterator<Item = (String, &'static str)> {
    let standard = ARRAYS.into_iter().map(|(name, sql_type)| (quoted(name), sql_type));
    standard.chain((0..fields).map(|field| (format!("field_{field}"), "text")))
}

/// Returns SQL that unnests a batch's arrays into a table, with the row number in the column `nth`. `array` gives the SQL for each array.
fn unnested(fields: usize, array: impl Fn(usize, &str, &str) -> String) -> String {
    let values = list((1..).zip(arrays(fields)).map(|(nth, (name, sql_type))| array(nth, &name, sql_type)));
    format!("unnest({values}) WITH ORDINALITY AS batch ({}, nth)", list(arrays(fields).map(|(name, _)| name)))
}

/// The rows of the statement's array parameters, as a table with the column `nth`.
fn batch(fields: usize) -> String {
    unnested(fields, |nth, _, sql_type| format!("${nth}::{sql_type}[]"))
}

fn select(layout: &Layout) -> String {
    list(layout.assignments.iter().map(|(name, value)| format!("{value} AS {name}")))
}

fn insert(tables: &Tables<'_>, layout: &Layout, source: &str) -> String {
    let names = || layout.assignments.iter().map(|(name, _)| name.clone());
    let into = format!("INSERT INTO {} AS stored ({})", tables.rows, list(names()));
    if tables.plan.upsert.is_empty() {
        return format!("{into} SELECT {} FROM {source}", select(layout));
    }
    let key = list(tables.plan.upsert.iter().map(|name| quoted(name)));
    // A message that is retried comes late, and must not replace a newer one.
    let age = |table: &str| comparable(&format!("{table}.\"time\""), &layout.time_type);
    let mut is_newer = format!(" WHERE ({} > {}) IS NOT TRUE", age("stored"), age("excluded"));
    // The clock of a Sparkplug edge node may be set back. So a live metric replaces the stored row whatever its timestamp, and a late
    // metric with a future timestamp replaces nothing.
    let trusts_order = tables.plan.has_metrics && layout.has("time");
    let live = if trusts_order { "CASE WHEN is_live THEN place END" } else { "NULL::integer" };
    if trusts_order {
        if layout.time_type == "timestamp with time zone" {
            is_newer += " AND excluded.\"time\" < now() + interval '1 minute'";
        }
        let new_key = list(tables.plan.upsert.iter().map(|name| format!("excluded.{}", quoted(name))));
        is_newer +=
            &format!(" OR ({new_key}) IN (SELECT {key} FROM quartet_made WHERE quartet_live IS NOT NULL)");
    }
    // A late (retained or retried) message has NULL for `online`, so keep the stored value in that case.
    let update = |name: String| match layout.deaths == DeathsShown::AsMarks && name == quoted("online") {
        true => format!("{name} = coalesce(excluded.{name}, stored.{name})"),
        false => format!("{name} = excluded.{name}"),
    };
    // Do not deduplicate rows whose key has a NULL: a unique index treats them all as distinct.
    let (distinct, newest) =
        (format!("{key}, CASE WHEN num_nulls({key}) > 0 THEN quartet_nth END"), age("quartet_made"));
    format!(
        "WITH quartet_made AS (SELECT {}, nth AS quartet_nth, {live} AS quartet_live FROM {source})
         {into} SELECT DISTINCT ON ({distinct}) {} FROM quartet_made
         ORDER BY {distinct}, quartet_live DESC NULLS LAST, {newest} DESC NULLS LAST, quartet_nth DESC
         ON CONFLICT ({key}) DO UPDATE SET {}{is_newer}",
        select(layout),
        list(names()),
        list(names().map(update))
    )
}

/// Returns SQL that turns a time of type `sql_type` into a sortable value, or NULL if that is impossible. Columns that were defined without
/// a type are text.
fn comparable(time: &str, sql_type: &str) -> String {
    match sql_type {
        "text" | "character varying" => format!(
            "CASE WHEN {time} ~ '^[0-9]+([.][0-9]+)?$' THEN {time}::numeric
             WHEN {time} ~ '^[0-9]{{4}}-[0-9-]{{5}}[T ][0-9:.Z+-]+$'
             THEN extract(epoch FROM {time}::timestamptz)::numeric END"
        ),
        "integer" | "bigint" | "numeric" | "real" | "double precision" | "date" => time.to_owned(),
        _ if sql_type.starts_with("timestamp") => time.to_owned(),
        _ => "NULL::integer".to_owned(),
    }
}

pub(super) fn insert_all(tables: &Tables<'_>, layout: &Layout) -> String {
    insert(tables, layout, &batch(layout.fields.len()))
}

/// Returns a query that yields each row of the batch as JSON, without inserting it.
pub(super) fn show(layout: &Layout) -> String {
    format!(
        "SELECT to_json(quartet_row)::text FROM (SELECT {} FROM {}) AS quartet_row",
        select(layout),
        batch(layout.fields.len())
    )
}

/// Returns SQL that declares a cursor over the batch for [`one_by_one`], whose DO block cannot take parameters. Each cursor row is one
/// record. If records have `several` table rows, the cursor's columns are arrays, which costs twice as much.
pub(super) fn declare(layout: &Layout, several: bool) -> String {
    if !several {
        return format!(
            "DECLARE quartet_batch SCROLL CURSOR FOR SELECT * FROM {}",
            batch(layout.fields.len())
        );
    }
    let columns = list(
        arrays(layout.fields.len()).map(|(name, _)| format!("array_agg({name} ORDER BY nth) AS {name}")),
    );
    format!(
        "DECLARE quartet_batch SCROLL CURSOR FOR SELECT {columns} FROM {} GROUP BY batch.place ORDER BY batch.place",
        batch(layout.fields.len())
    )
}

/// Returns a PL/pgSQL block that inserts each record separately. That takes one round trip, and puts no error into the server's log. A
/// failed record is tried once more if a later one succeeds. The result has the index, SQLSTATE, constraint and message of each failure.
pub(super) fn one_by_one(tables: &Tables<'_>, layout: &Layout, several: bool) -> String {
    let (source, place) = match several {
        true => (unnested(layout.fields.len(), |_, name, _| format!("quartet_record.{name}")), "place[1]"),
        false => {
            let values =
                list(arrays(layout.fields.len()).map(|(name, _)| format!("quartet_record.{name} AS {name}")));
            (format!("(SELECT {values}, 1 AS nth) AS batch"), "place")
        }
    };
    let insert = insert(tables, layout, &source);
    let classes = list(OF_THE_SERVER.map(literal));
    let block = format!(
        "#variable_conflict use_column
        DECLARE
            quartet_batch refcursor := 'quartet_batch'; quartet_failed refcursor := 'quartet_failed'; quartet_record record;
            quartet_nth integer := 0; quartet_written integer := 0; quartet_again integer[] := '{{}}'; quartet_is_again boolean := false;
            quartet_constraint text; quartet_faults text[] := '{{}}';
        BEGIN
            LOOP
                IF NOT quartet_is_again THEN
                    FETCH quartet_batch INTO quartet_record;
                    quartet_is_again := NOT FOUND;
                    quartet_nth := quartet_nth + 1;
                END IF;
                IF quartet_is_again THEN
                    EXIT WHEN cardinality(quartet_again) = 0 OR quartet_again[1] > quartet_written;
                    quartet_nth := quartet_again[1];
                    quartet_again := quartet_again[2:];
                    FETCH ABSOLUTE quartet_nth FROM quartet_batch INTO quartet_record;
                    quartet_faults[quartet_nth] := NULL;
                END IF;
                BEGIN
                    {insert};
                    quartet_written := greatest(quartet_written, quartet_nth);
                EXCEPTION WHEN OTHERS OR assert_failure THEN
                    IF left(SQLSTATE, 2) IN ({classes}) THEN RAISE; END IF;
                    GET STACKED DIAGNOSTICS quartet_constraint = CONSTRAINT_NAME;
                    quartet_faults[quartet_nth] := ARRAY[quartet_record.{place}::text, SQLSTATE, quartet_constraint, left(SQLERRM, 500)]::text;
                    IF NOT quartet_is_again THEN quartet_again := quartet_again || quartet_nth; END IF;
                END;
            END LOOP;
            OPEN quartet_failed FOR SELECT fault[1], fault[2], fault[3], fault[4]
                FROM (SELECT unnest(quartet_faults)::text[] AS fault) AS faults WHERE fault IS NOT NULL;
        END"
    );
    format!("SET CONSTRAINTS ALL IMMEDIATE; DO {}; FETCH ALL FROM quartet_failed", literal(&block))
}

/// Makes runner $3 the writer of stream $1 and returns the position, unless a later runner has done so.
pub(super) fn claim(tables: &Tables<'_>) -> String {
    format!(
        "INSERT INTO {} AS stored (stream, link, position, runner) VALUES ($1, $2, 0, $3)
         ON CONFLICT (stream) DO UPDATE SET runner = $3 WHERE stored.runner <= $3 RETURNING position",
        tables.positions
    )
}

/// Selects the position of the stream `$1`, and that of its row of moves.
pub(super) fn read_reach(tables: &Tables<'_>) -> String {
    format!(
        "SELECT position, (SELECT position FROM {0} WHERE stream = $1 || ' moved') FROM {0} WHERE stream = $1",
        tables.positions
    )
}

/// Raises the row of moves of the stream `$1` to `$2`. A new row begins at the stream's position at least.
pub(super) fn raise_moved(tables: &Tables<'_>) -> String {
    format!(
        "INSERT INTO {0} AS stored (stream, link, position, runner)
         SELECT stream || ' moved', link || ' moved', greatest(position, $2), runner FROM {0} WHERE stream = $1
         ON CONFLICT (stream) DO UPDATE SET position = greatest(stored.position, $2)",
        tables.positions
    )
}

/// Returns the last statement of a batch, which advances the stored position. The first `arrays` parameters, if any, are refused rows to
/// insert. The next four are the stream, the runner, and the old and new position. If the stored runner or position differs, a division by
/// zero fails the transaction, because COMMIT is sent without waiting for the answer.
pub(super) fn finish(tables: &Tables<'_>, arrays: usize) -> String {
    let [stream, runner, from, to] = [1, 2, 3, 4].map(|nth| arrays + nth);
    let refused = format!(
        ", refused AS (INSERT INTO {} (position, time, topic, payload, properties, reason)
            SELECT position, time, topic, payload, properties::jsonb, field_0 FROM {})",
        tables.refused,
        batch(1)
    );
    format!(
        "WITH moved AS (UPDATE {} SET position = ${to} WHERE stream = ${stream} AND runner = ${runner} AND position = ${from} RETURNING 1){}
         SELECT 1 / count(*) FROM moved",
        tables.positions, if arrays > 0 { &refused } else { "" }
    )
}
