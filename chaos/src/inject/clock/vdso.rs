//! The patch that shifts the clock of one process.
//!
//! Programs read the time through the vDSO, a small library that the kernel maps into each process. The patch puts replacements
//! (`x86_64.s`) into the unused end of its last page, and a jump at the start of each function. The write gives the process its own
//! copy of these pages, which `fork` inherits and `exec` drops.

use std::fs::{self, File};
use std::ops::Range;
use std::os::unix::fs::FileExt as _;

use anyhow::{Context as _, Result, ensure};
use nix::libc;
use nix::unistd::Pid;

use super::tracer::Position;
use crate::unsupported::Unsupported;

const PAGE: u64 = 4096;
/// The bytes of the replacements. They start with three words: the two of [`Shift`], and the address for the last reading.
const SIZE: usize = 256;
/// The functions, each with the start of its replacement.
const FUNCTIONS: [(&str, u64); 3] = [("__vdso_clock_gettime", 64), ("__vdso_gettimeofday", 144), ("__vdso_time", 216)];
const JUMP_SIZE: usize = 5;
const ELF_HEADER_SIZE: usize = 64;
/// How much of a stack is searched for the place to which a signal handler returns.
const STACK_SEARCH: usize = 32 << 10;

#[cfg(target_arch = "x86_64")]
#[allow(unsafe_code, reason = "machine code for other processes; here it is only data")]
mod code {
    use super::{FUNCTIONS, SIZE, libc};

    std::arch::global_asm!(
        include_str!("x86_64.s"),
        clock_gettime = const FUNCTIONS[0].1,
        gettimeofday = const FUNCTIONS[1].1,
        time = const FUNCTIONS[2].1,
        size = const SIZE,
        sys_clock_gettime = const libc::SYS_clock_gettime,
        sys_gettimeofday = const libc::SYS_gettimeofday,
    );

    // SAFETY: the assembly above defines this many constant bytes.
    unsafe extern "C" {
        safe static BALSA_SHIFTED_CLOCK: [u8; SIZE];
    }

    pub fn replacements() -> Option<[u8; SIZE]> {
        Some(BALSA_SHIFTED_CLOCK)
    }
}

#[cfg(not(target_arch = "x86_64"))]
mod code {
    pub fn replacements() -> Option<[u8; super::SIZE]> {
        None
    }
}

/// In nanoseconds.
#[derive(Clone, Copy)]
pub struct Shift {
    pub offset: i64,
    /// The Unix time from which the patch gives the true time again, in case it is never removed.
    pub until: i64,
}

/// The start of a function.
struct Entry {
    at: u64,
    original: Vec<u8>,
    jump: Vec<u8>,
}

/// Made from this process's own vDSO: all 64-bit processes of a kernel have the same.
pub struct Patch {
    header: Vec<u8>,
    entries: Vec<Entry>,
    replacements: [u8; SIZE],
    replacements_at: u64,
}

impl Patch {
    pub fn new() -> Result<Self> {
        let refusal = format!("clock-skew for pods needs an x86-64 machine, and this one is {}", std::env::consts::ARCH);
        let replacements = code::replacements().ok_or(Unsupported(refusal))?;
        let own = Memory::of(Pid::this())?;
        let layout = own.layout().context("cannot read the kernel's vDSO")?;
        let replacements_at = layout.unused.end - SIZE as u64;
        ensure!(layout.unused.contains(&replacements_at), Unsupported("this kernel's vDSO has no room for a patch".to_owned()));
        let mut entries = Vec::new();
        for (name, start) in FUNCTIONS {
            let at = own.symbol(&layout, name)?;
            let distance = u32::try_from(replacements_at + start - at - JUMP_SIZE as u64)?;
            let jump = [&[0xe9], &distance.to_le_bytes()[..]].concat();
            entries.push(Entry { at, original: own.read(at, JUMP_SIZE)?, jump });
        }
        Ok(Self { header: own.read(0, ELF_HEADER_SIZE)?, entries, replacements, replacements_at })
    }

    /// The memory of a thread's process, if the patch fits it.
    pub fn open(&self, thread: Pid) -> Result<Memory> {
        let memory = Memory::of(thread)?;
        ensure!(memory.read(0, ELF_HEADER_SIZE)? == self.header, Unsupported("its vDSO is not the kernel's".to_owned()));
        Ok(memory)
    }

    fn replacements(&self, memory: &Memory, shift: Shift) -> Vec<u8> {
        let words = [shift.offset.to_le_bytes(), shift.until.to_le_bytes(), memory.reading.unwrap_or(0).to_le_bytes()].concat();
        [&words, &self.replacements[words.len()..]].concat()
    }

    /// Whether a function is patched, by any fault.
    pub fn is_present(&self, memory: &Memory) -> bool {
        self.entries.iter().any(|entry| memory.has(entry.at, &entry.jump))
    }

    pub fn is_complete(&self, memory: &Memory, shift: Shift) -> bool {
        self.entries.iter().all(|entry| memory.has(entry.at, &entry.jump))
            && memory.has(self.replacements_at, &self.replacements(memory, shift))
    }

    /// All threads must be stopped, at these positions. After each single write the process is able to run.
    pub fn install(&self, memory: &Memory, shift: Shift, threads: &[Position]) -> Result<()> {
        ensure!(!threads.iter().any(|thread| self.would_continue_in_jump(memory, thread)), "a thread is reading the clock");
        memory.clear_reading()?;
        memory.write(self.replacements_at, &self.replacements(memory, shift))?;
        self.entries.iter().try_for_each(|entry| memory.write(entry.at, &entry.jump))?;
        ensure!(self.is_complete(memory, shift), "its vDSO did not change");
        Ok(())
    }

    /// A jump covers several instructions. A thread may be between them, or in a signal handler that returns there.
    fn would_continue_in_jump(&self, memory: &Memory, thread: &Position) -> bool {
        let is_inside = |address: u64| {
            self.entries.iter().any(|entry| (1..JUMP_SIZE as u64).contains(&address.wrapping_sub(memory.vdso + entry.at)))
        };
        let mut stack = vec![0; STACK_SEARCH];
        let length = memory.file.read_at(&mut stack, thread.stack & !7).unwrap_or(0);
        is_inside(thread.instruction) || words(&stack[..length]).any(is_inside)
    }

    /// All threads must be stopped. The replacements stay, without an offset, since a thread may be in the middle of one.
    pub fn remove(&self, memory: &Memory) -> Result<()> {
        memory.write(self.replacements_at, &self.replacements(memory, Shift { offset: 0, until: 0 }))?;
        self.entries.iter().try_for_each(|entry| memory.write(entry.at, &entry.original))?;
        memory.clear_reading()
    }
}

fn words(bytes: &[u8]) -> impl Iterator<Item = u64> {
    bytes.as_chunks().0.iter().copied().map(u64::from_le_bytes)
}

/// Places in the vDSO, which is an ELF file.
struct Layout {
    symbols: Range<u64>,
    names: u64,
    /// After the last section that is used at run time.
    unused: Range<u64>,
}

/// The memory of a process, until its next `exec`. Places count from the start of its vDSO.
pub struct Memory {
    file: File,
    vdso: u64,
    /// The address at which the patch notes each time that it returns; a process cannot write to its vDSO.
    reading: Option<u64>,
}

impl Memory {
    fn of(thread: Pid) -> Result<Self> {
        // First the file: after an `exec` in between, access fails instead of going to a wrong address.
        let file =
            File::options().read(true).write(true).open(format!("/proc/{thread}/mem")).context("cannot open its memory")?;
        let vector: Vec<u64> = words(&fs::read(format!("/proc/{thread}/auxv"))?).collect();
        let value = |key| vector.as_chunks::<2>().0.iter().find(|pair| pair[0] == key).map(|pair| pair[1]);
        let vdso =
            value(libc::AT_SYSINFO_EHDR).ok_or_else(|| Unsupported("it is not a 64-bit program with a vDSO".to_owned()))?;
        let reading = value(libc::AT_EXECFN).and_then(|path| last_word_of_stack(&file, path));
        Ok(Self { file, vdso, reading })
    }

    /// The last shifted time that the process got, in nanoseconds.
    pub fn last_reading(&self) -> Option<i64> {
        let mut word = [0; 8];
        self.file.read_exact_at(&mut word, self.reading?).ok()?;
        Some(i64::from_le_bytes(word)).filter(|time| *time > 0)
    }

    fn clear_reading(&self) -> Result<()> {
        Ok(self.reading.map_or(Ok(()), |address| self.file.write_all_at(&[0; 8], address))?)
    }

    fn read(&self, at: u64, length: usize) -> Result<Vec<u8>> {
        let mut bytes = vec![0; length];
        self.file.read_exact_at(&mut bytes, self.vdso.saturating_add(at)).context("cannot read its vDSO")?;
        Ok(bytes)
    }

    fn has(&self, at: u64, bytes: &[u8]) -> bool {
        self.read(at, bytes.len()).is_ok_and(|found| found == bytes)
    }

    fn write(&self, at: u64, bytes: &[u8]) -> Result<()> {
        self.file.write_all_at(bytes, self.vdso + at).context("cannot write to its vDSO")
    }

    fn number(&self, at: u64, length: usize) -> Result<u64> {
        Ok(self.read(at, length)?.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte)))
    }

    fn layout(&self) -> Result<Layout> {
        use libc::{Elf64_Ehdr as Header, Elf64_Shdr as Section};
        use std::mem::offset_of;
        const SHT_DYNSYM: u64 = 11;
        const SHF_ALLOC: u64 = 2;

        let table = self.number(offset_of!(Header, e_shoff) as u64, 8)?;
        let count = self.number(offset_of!(Header, e_shnum) as u64, 2)?;
        let section = |index: u64| table + index * size_of::<Section>() as u64;
        // The lower half of a longer field is enough.
        let field = |index: u64, offset: usize| self.number(section(index) + offset as u64, 4);
        // The table of sections ends the file.
        let mut layout = Layout { symbols: 0..0, names: 0, unused: 0..section(count).next_multiple_of(PAGE) };
        for index in 0..count {
            let start = field(index, offset_of!(Section, sh_offset))?;
            let end = start + field(index, offset_of!(Section, sh_size))?;
            if field(index, offset_of!(Section, sh_flags))? & SHF_ALLOC != 0 {
                layout.unused.start = layout.unused.start.max(end);
            }
            if field(index, offset_of!(Section, sh_type))? == SHT_DYNSYM {
                layout.symbols = start..end;
                layout.names = field(field(index, offset_of!(Section, sh_link))?, offset_of!(Section, sh_offset))?;
            }
        }
        Ok(layout)
    }

    fn symbol(&self, layout: &Layout, name: &str) -> Result<u64> {
        for symbol in layout.symbols.clone().step_by(size_of::<libc::Elf64_Sym>()) {
            if self.has(layout.names + self.number(symbol, 4)?, format!("{name}\0").as_bytes()) {
                return self.number(symbol + std::mem::offset_of!(libc::Elf64_Sym, st_value) as u64, 8);
            }
        }
        Err(Unsupported(format!("this kernel's vDSO has no function {name}")).into())
    }
}

/// The kernel leaves it unused, after the program's path. `None` if the program has overwritten that path.
fn last_word_of_stack(memory: &File, path: u64) -> Option<u64> {
    let mut text = [0; libc::PATH_MAX as usize];
    let length = memory.read_at(&mut text, path).ok()?;
    let word = path + text[..length].iter().position(|byte| *byte == 0)? as u64 + 1;
    (word % PAGE == PAGE - 8).then_some(word)
}
