//! Ports on loopback for the services that a command runs in its own process.

use std::net::TcpListener;

use anyhow::Result;

/// Different free ports. If another process takes one first, the service that needs it fails with that error.
pub fn free_ports<const N: usize>() -> Result<[u16; N]> {
    let listeners = (0..N).map(|_| TcpListener::bind(("127.0.0.1", 0))).collect::<std::io::Result<Vec<_>>>()?;
    let mut ports = [0; N];
    for (port, listener) in ports.iter_mut().zip(&listeners) {
        *port = listener.local_addr()?.port();
    }
    Ok(ports)
}
