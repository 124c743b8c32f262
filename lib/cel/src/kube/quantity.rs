//! `quantity('1.5Gi')`: Kubernetes' amounts, as numbers that are compared and added exactly.

use std::cmp::Ordering;

use crate::error::EvalError;
use crate::functions::{Answer, Args, Line};
use crate::quantity::{NANO, Quantity};
use crate::value::Value;

pub(crate) const LINES: &[Line] = &[
    ("quantity", "string->quantity", |args| {
        let text = args.scanned(0)?;
        Quantity::parse_wide(&text).map(Value::Quantity).map_err(|error| EvalError::new(error.to_string()))
    }),
    ("isQuantity", "string->bool", |args| Ok(Value::Bool(Quantity::parse_wide(&args.scanned(0)?).is_ok()))),
    ("sign", ".quantity->int", |args| Ok(Value::Int(i64::try_from(quantity(args, 0)?.nanos().signum()).unwrap_or(0)))),
    ("isGreaterThan", ".quantity,quantity->bool", |args| Ok(Value::Bool(compare(args)? == Ordering::Greater))),
    ("isLessThan", ".quantity,quantity->bool", |args| Ok(Value::Bool(compare(args)? == Ordering::Less))),
    ("compareTo", ".quantity,quantity->int", |args| Ok(Value::Int(compare(args)? as i64))),
    ("asApproximateFloat", ".quantity->double", as_float),
    ("asInteger", ".quantity->int", |args| {
        let whole = whole(quantity(args, 0)?);
        whole.map(Value::Int).ok_or_else(|| EvalError::new("cannot convert value to integer"))
    }),
    ("isInteger", ".quantity->bool", |args| Ok(Value::Bool(whole(quantity(args, 0)?).is_some()))),
    ("add", ".quantity,quantity->quantity", |args| {
        let other = quantity(args, 1)?;
        sum(args, other.nanos())
    }),
    ("add", ".quantity,int->quantity", |args| {
        let other = i128::from(args.int(1)?) * NANO;
        sum(args, other)
    }),
    ("sub", ".quantity,quantity->quantity", |args| {
        let other = quantity(args, 1)?;
        sum(args, other.nanos().saturating_neg())
    }),
    ("sub", ".quantity,int->quantity", |args| {
        let other = -i128::from(args.int(1)?) * NANO;
        sum(args, other)
    }),
];

fn quantity(args: &Args<'_>, at: usize) -> Result<Quantity, EvalError> {
    match args.value(at)? {
        Value::Quantity(quantity) => Ok(*quantity),
        _ => Err(EvalError::no_overload()),
    }
}

fn compare(args: &Args<'_>) -> Result<Ordering, EvalError> {
    Ok(quantity(args, 0)?.cmp(&quantity(args, 1)?))
}

fn sum(args: &Args<'_>, other: i128) -> Answer {
    Ok(Value::Quantity(Quantity::from_nanos(quantity(args, 0)?.nanos().saturating_add(other))))
}

fn as_float(args: &mut Args<'_>) -> Answer {
    Ok(Value::Double(quantity(args, 0)?.as_f64()))
}

fn whole(quantity: Quantity) -> Option<i64> {
    if quantity.nanos() % NANO == 0 { i64::try_from(quantity.nanos() / NANO).ok() } else { None }
}
