//! Its presence makes cargo heed the features of build dependencies.

fn main() {}
