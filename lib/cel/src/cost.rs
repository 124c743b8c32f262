//! What an expression may cost, told before it runs from how large values can be.
//!
//! Only what loops multiply is counted, and each step as one: the estimate is never higher than that of Kubernetes, so what Kubernetes
//! accepts is accepted. Pure.

use crate::Program;
use crate::ast::{Access, Comprehension, Expr, Kind, Node};
use crate::value::Value;

/// How large values can be.
pub trait Sizes {
    /// A value that something is known of.
    type Value: Copy;
    /// The value of a variable.
    fn variable(&self, name: &str) -> Option<Self::Value>;
    /// A field of an object.
    fn field(&self, of: Self::Value, name: &str) -> Option<Self::Value>;
    /// What a list or map holds.
    fn element(&self, of: Self::Value) -> Option<Self::Value>;
    /// How many of them at most.
    fn count(&self, of: Self::Value) -> u64;
    /// Whether it is a map: loops with one variable then go over its keys.
    fn is_map(&self, of: Self::Value) -> bool;
}

struct Estimator<'a, S: Sizes> {
    sizes: &'a S,
    locals: Vec<(&'a str, Option<S::Value>)>,
}

impl Program {
    /// Steps of the worst case.
    pub fn worst_cost<S: Sizes>(&self, sizes: &S) -> u64 {
        Estimator { sizes, locals: Vec::new() }.node(&self.root).0
    }
}

impl<'a, S: Sizes> Estimator<'a, S> {
    fn sum(&mut self, nodes: impl Iterator<Item = &'a Node>) -> u64 {
        nodes.fold(0, |sum, node| sum.saturating_add(self.node(node).0))
    }

    /// The cost of a node, and its value where something is known of it.
    fn node(&mut self, node: &'a Node) -> (u64, Option<S::Value>) {
        match &node.expr {
            Expr::Literal(_) => (0, None),
            Expr::Ident(name) => {
                let local = self.locals.iter().rev().find(|(own, _)| own == name).map(|(_, value)| *value);
                (1, local.unwrap_or_else(|| self.sizes.variable(name)))
            }
            // In Kubernetes `has` is free.
            Expr::Select { operand, how: Access::Test, .. } => (self.node(operand).0, None),
            Expr::Select { operand, field, .. } => {
                let (cost, value) = self.node(operand);
                (cost.saturating_add(1), value.and_then(|value| self.sizes.field(value, field)))
            }
            Expr::Call(call) => {
                let first = call.args.first().map(|node| self.node(node)).unwrap_or_default();
                // So is a comparison with the empty string.
                let is_empty = |node: &Node| matches!(&node.expr, Expr::Literal(Value::String(text)) if text.is_empty());
                let own = if call.args.iter().any(is_empty) { 0 } else { 1 };
                let cost = self.sum(call.args.iter().skip(1)).saturating_add(first.0).saturating_add(own);
                let is_index = matches!(call.function.as_str(), "_[_]" | "_[?_]");
                (cost, first.1.filter(|_| is_index).and_then(|held| self.sizes.element(held)))
            }
            Expr::And(parts) | Expr::Or(parts) => (self.sum(parts.iter()), None),
            Expr::Ternary(parts) => {
                let [condition, yes, no] = parts.as_ref();
                let (cost, yes, no) = (self.node(condition).0, self.node(yes), self.node(no));
                (cost.saturating_add(yes.0.max(no.0)), yes.1.or(no.1))
            }
            Expr::List(items) => (self.sum(items.iter().map(|(_, node)| node)), None),
            Expr::Map(entries) => (self.sum(entries.iter().flat_map(|(_, key, value)| [key, value])), None),
            Expr::Struct(_, fields) => (self.sum(fields.iter().map(|(_, _, node)| node)), None),
            Expr::Comprehension(comprehension) => self.comprehension(comprehension),
        }
    }

    fn comprehension(&mut self, of: &'a Comprehension) -> (u64, Option<S::Value>) {
        let (cost, range) = self.node(&of.range);
        let is_optional = matches!(of.kind, Kind::OptMap | Kind::OptFlatMap);
        let count = range.filter(|_| !is_optional).map_or(1, |range| self.sizes.count(range));
        let element = range.and_then(|range| self.sizes.element(range));
        let alone = if is_optional { range } else { element.filter(|_| !range.is_some_and(|range| self.sizes.is_map(range))) };
        let before = self.locals.len();
        match &of.second {
            Some(second) => self.locals.extend([(of.first.as_str(), None), (second.as_str(), element)]),
            None => self.locals.push((&of.first, alone)),
        }
        let each = self.sum(of.filter.iter().chain([&of.body]));
        self.locals.truncate(before);
        let kept = matches!(of.kind, Kind::Filter | Kind::SortBy);
        (cost.saturating_add(count.saturating_mul(each.max(1))), range.filter(|_| kept))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Environment, Type};

    /// Nested lists, each of so many elements.
    struct Nested(u64);

    impl Sizes for Nested {
        type Value = u32;
        fn variable(&self, name: &str) -> Option<u32> {
            (name == "self").then_some(3)
        }
        fn field(&self, _: u32, _: &str) -> Option<u32> {
            None
        }
        fn element(&self, of: u32) -> Option<u32> {
            of.checked_sub(1)
        }
        fn count(&self, of: u32) -> u64 {
            if of == 0 { 1 } else { self.0 }
        }
        fn is_map(&self, _: u32) -> bool {
            false
        }
    }

    #[test]
    fn loops_multiply() {
        let lists = Type::list(Type::list(Type::list(Type::Int)));
        let environment = Environment::new().variable("self", lists);
        let cost = |text: &str| Program::compile(text, &environment).expect("compiles").worst_cost(&Nested(1000));
        assert!(cost("size(self) > 1") < 10);
        assert!((1000..10_000).contains(&cost("self.all(a, size(a) > 1)")));
        assert!((1_000_000..10_000_000).contains(&cost("self.all(a, a.exists(b, size(b) > 1))")));
        assert!(cost("self.filter(a, true).all(a, a.all(b, b.all(c, c > 0)))") > 1_000_000_000);
        assert!(cost("self[0].all(b, size(b) > 0)") < 10_000, "one element is no list of lists");
        assert!(cost("[1, 2, 3].all(a, a > 0)") < 100, "nothing is known of it, so it counts once");
    }
}
