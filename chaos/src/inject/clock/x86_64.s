# Replacements for the vDSO's functions. They ask the kernel for the time, and add the offset. See `vdso.rs` for the layout.
.pushsection .rodata.balsa_shifted_clock, "a"
.globl BALSA_SHIFTED_CLOCK
.hidden BALSA_SHIFTED_CLOCK
BALSA_SHIFTED_CLOCK:

.Lclock_offset: .quad 0
.Lclock_until: .quad 0
.Lclock_reading: .quad 0

# From the true time in nanoseconds (rax) to the shifted seconds (rax) and nanoseconds (rdx).
.Lclock_shift:
    cmp rax, [rip + .Lclock_until]
    jge 2f
    add rax, [rip + .Lclock_offset]
    mov rcx, [rip + .Lclock_reading]
    jrcxz 2f
    mov [rcx], rax
2:  xor edx, edx
    mov ecx, 1000000000
    div rcx
    ret

# clock_gettime(clock: edi, timespec: rsi)
.org {clock_gettime}
.Lclock_gettime:
    mov eax, {sys_clock_gettime}
    syscall
    test eax, eax
    jnz 3f
    cmp edi, 0                      # CLOCK_REALTIME
    je 2f
    cmp edi, 5                      # CLOCK_REALTIME_COARSE
    je 2f
    cmp edi, 8                      # CLOCK_REALTIME_ALARM
    je 2f
    cmp edi, 11                     # CLOCK_TAI
    jne 3f
2:  imul rax, [rsi], 1000000000
    add rax, [rsi + 8]
    call .Lclock_shift
    mov [rsi], rax
    mov [rsi + 8], rdx
    xor eax, eax
3:  ret

# gettimeofday(timeval or null: rdi, timezone or null: rsi)
.org {gettimeofday}
    mov eax, {sys_gettimeofday}
    syscall
    test eax, eax
    jnz 2f
    test rdi, rdi
    jz 2f
    imul rax, [rdi], 1000000
    add rax, [rdi + 8]
    imul rax, rax, 1000
    call .Lclock_shift
    mov [rdi], rax
    mov eax, edx
    xor edx, edx
    mov ecx, 1000
    div ecx
    mov [rdi + 8], rax
    xor eax, eax
2:  ret

# time(seconds or null: rdi). The system call of this name lacks the fraction that the offset may carry over.
.org {time}
    push rdi
    sub rsp, 16
    mov edi, 5                      # CLOCK_REALTIME_COARSE
    mov rsi, rsp
    call .Lclock_gettime
    mov rax, [rsp]
    add rsp, 16
    pop rcx
    jrcxz 2f
    mov [rcx], rax
2:  ret

.org {size}
.popsection
