//! Gives the tests virtual clocks.

#[path = "../../lib/simulator/build.rs"]
mod simulator;

fn main() {
    simulator::main();
}
