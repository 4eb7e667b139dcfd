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

/// The names and types of the arrays of a batch with so many fields.
fn arrays(fields: usize) -> impl Iterator<Item = (String, &'static str)> {
    let standard = ARRAYS.into_iter().map(|(name, sql_type)| (quoted(name), sql_type));
    standard.chain((0..fields).map(|field| (format!("field_{field}"), "text")))
}

/// The rows of these arrays, as a table with the column `nth`.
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
    // The clock of an edge node may be set back. So a live metric replaces whatever an earlier message has written, and a late one from
    // the future replaces nothing.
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
    // A late row does not know whether its device lives.
    let update = |name: String| match layout.deaths == DeathsShown::AsMarks && name == quoted("online") {
        true => format!("{name} = coalesce(excluded.{name}, stored.{name})"),
        false => format!("{name} = excluded.{name}"),
    };
    // For a unique index, keys with NULL all differ.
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

/// A time of this type in a form that sorts, or else NULL. A column without a type is text.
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

/// Each row as JSON.
pub(super) fn show(layout: &Layout) -> String {
    format!(
        "SELECT to_json(quartet_row)::text FROM (SELECT {} FROM {}) AS quartet_row",
        select(layout),
        batch(layout.fields.len())
    )
}

/// Gives a batch to [`one_by_one`], which can have no parameters. The cursor has one record in each row: as arrays if
/// records have `several` rows, which costs twice as much.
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

/// Writes each record on its own, in the server: that takes one round trip, and puts no error into the server's log. Records that have
/// failed before a success are tried once more. It returns place, code, constraint and message of those that fail.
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

/// Inserts the refused rows, if they are the first `arrays` parameters. The next four are a stream, its runner, its position and its new
/// position. It divides by zero if the row has another runner or position: the COMMIT is sent without waiting for the answer.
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
