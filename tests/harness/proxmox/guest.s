# A guest of one boot sector, which writes to its disk without end and verifies what it wrote.
# Round N checks that a sector of the ring has round N - RING in each word, and then writes N to it.
# The host reads its progress from the three words at ROUND.
        .code16
        .set ROUND, 0x600
        .set FAULT, 0x604               # 1: wrong data, 2: a read failed, 3: a write failed
        .set SECTORS, 0x608             # the size that the virtio device reports
        .set BUFFER, 0x1000
        .set RING, 32                   # sectors after the boot sector
        .set DISK_BAR, 0x80001010       # the first I/O range of the PCI device 00:02.0
        .set CAPACITY, 20

        xor %eax, %eax
        mov %ax, %ds
        mov %ax, %es
        mov %eax, ROUND
        mov %eax, FAULT
        cld
        sti

round:  mov $0x201, %ax
        call transfer
        mov $2, %bl
        jc fail
        mov ROUND, %eax
        sub $RING, %eax
        jb write
        call whole_buffer
        repe scasl
        mov $1, %bl
        jne fail

write:  mov ROUND, %eax
        call whole_buffer
        rep stosl
        mov $0x301, %ax
        call transfer
        mov $3, %bl
        jc fail
        incl ROUND

        testb $7, ROUND
        jnz round
        mov $DISK_BAR, %eax
        mov $0xcf8, %dx
        out %eax, %dx
        mov $0xcfc, %dx
        in %dx, %eax
        and $0xfffc, %ax
        add $CAPACITY, %ax
        mov %ax, %dx
        in %dx, %eax
        mov %eax, SECTORS
        hlt                             # until the next tick, to spare the host's processor
        jmp round

fail:   mov %bl, FAULT
halt:   hlt
        jmp halt

whole_buffer:
        mov $BUFFER, %di
        mov $128, %cx
        ret

transfer:                               # of this round's sector, by the BIOS function in %ax
        mov ROUND, %cx
        and $RING - 1, %cx
        add $2, %cx
        mov $BUFFER, %bx
        mov $0x80, %dx
        int $0x13
        ret

        .org 510
        .word 0xaa55
