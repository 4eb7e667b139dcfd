//! Implements assignments with jq's semantics. They charge the evaluation budget only for what they copy, and not for the whole value,
//! because a loop may assign thousands of times.

use std::mem::take;

use jaq_core::box_iter::box_once;
use jaq_core::native::Fun;
use jaq_core::path::Opt;
use jaq_core::{Bind, Error, Native, ValT, ValX};
use jaq_json::{Map, Rc, Val};

use super::metering::{Meter, Metered, VALUE};
use crate::content::footprint::{self, ENTRY, SLOT};

/// `!update($paths; f)`: the first result of `f` replaces the value at each path. Paths without a result are deleted at the end.
pub(super) fn functions() -> [Fun<Metered>; 1] {
    let update = Native::<Metered>::new(|(mut context, input)| {
        let ((change, scope), paths) = (context.pop_fun(), context.pop_var());
        box_once(update(context.data(), input, paths, |old| change.run((scope.clone(), old)).next()))
    });
    [("!update", [Bind::Var(()), Bind::Fun(())].into(), update)]
}

fn update<'e>(
    meter: &Meter<'_>,
    mut whole: Val,
    paths: Val,
    change: impl Fn(Val) -> Option<ValX<'e, Val>>,
) -> ValX<'e, Val> {
    let mut deleted = Vec::new();
    for path in paths.values() {
        let (mut path, mut old) = (path?.values().collect::<Result<Vec<_>, _>>()?, whole.clone());
        for step in &mut path {
            if let (Val::Arr(items), Some(back @ ..0)) = (&old, jaq_std::ValT::as_isize(step)) {
                *step = items.len().checked_add_signed(back).map_or_else(|| step.clone(), Val::from);
            }
            old = old.index(step)?;
        }
        let new = change(old).transpose()?;
        meter.weigh_at(new.as_ref().unwrap_or(&Val::Null), path.len())?;
        match new {
            Some(new) => whole = put(meter, whole, &path, Some(&new))?,
            None => {
                meter.hold(
                    footprint::array(path.len()) + path.iter().map(footprint::as_member).sum::<usize>(),
                )?;
                deleted.push(path);
            }
        }
    }
    deleted.sort();
    deleted.dedup();
    deleted.iter().try_rfold(whole, |whole, path| put(meter, whole, path, None))
}

/// Sets the value at a path, or deletes it.
fn put<'e>(meter: &Meter<'_>, whole: Val, path: &[Val], new: Option<&Val>) -> ValX<'e, Val> {
    let Some((step, rest)) = path.split_first() else {
        meter.hold(new.map_or(0, footprint::as_member))?;
        return Ok(new.cloned().unwrap_or_default());
    };
    meter.hold(footprint::copy_if_shared(&whole))?;
    let removes = new.is_none() && rest.is_empty();
    let charge = |is_shared: bool, length: usize| {
        meter.charge(length * if is_shared { VALUE } else { removes.into() })
    };
    match (whole, step) {
        (Val::Null, _) if new.is_none() => Ok(Val::Null),
        (Val::Null, Val::TStr(_)) => {
            meter.hold(footprint::object(1))?;
            put(meter, Val::obj(Map::default()), path, new)
        }
        (Val::Null, _) => {
            meter.hold(footprint::array(1))?;
            put(meter, Val::Arr(Rc::default()), path, new)
        }
        (Val::Obj(mut fields), Val::TStr(_)) => {
            charge(Rc::strong_count(&fields) > 1, fields.len())?;
            if removes {
                Rc::make_mut(&mut fields).shift_remove(step);
            } else if new.is_some() || fields.contains_key(step) {
                if !fields.contains_key(step) {
                    meter.hold(2 * ENTRY + footprint::as_member(step))?;
                }
                let slot = Rc::make_mut(&mut fields).entry(step.clone()).or_default();
                *slot = put(meter, take(slot), rest, new)?;
            }
            Ok(Val::Obj(fields))
        }
        (Val::Arr(mut shared), Val::Num(index)) => {
            charge(Rc::strong_count(&shared) > 1, shared.len())?;
            let items = Rc::make_mut(&mut shared);
            match index
                .as_isize()
                .and_then(|index| usize::try_from(index).ok())
                .filter(|index| new.is_some() || *index < items.len())
            {
                Some(index) if removes => drop(items.remove(index)),
                Some(index) => {
                    meter.charge(index.saturating_sub(items.len()).saturating_mul(VALUE))?;
                    meter.hold((index + 1).saturating_sub(items.len()) * SLOT)?;
                    items.resize(items.len().max(index + 1), Val::Null);
                    items[index] = put(meter, take(&mut items[index]), rest, new)?;
                }
                None if new.is_none() => {}
                None => return Err(Error::str(format!("the index {index} is outside of the array")).into()),
            }
            Ok(Val::Arr(shared))
        }
        (whole @ (Val::Arr(_) | Val::TStr(_)), Val::Obj(_)) => {
            meter.weigh(&whole)?;
            meter.hold(footprint::outermost(&whole) + new.map_or(0, footprint::outermost))?;
            whole.map_index(step, Opt::Essential, |slice| {
                (!removes).then(|| put(meter, slice, rest, new)).into_iter()
            })
        }
        (whole, _) => Err(Error::index(whole, step.clone()).into()),
    }
}
