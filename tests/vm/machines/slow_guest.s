# A guest of one boot sector, which needs its disk for 10 s after the power button was pressed.
# It copies itself to the disk's second sector once it runs, and to the third as its last act.
        .code16
        .set PM_STATUS, 0x600           # ACPI's registers, where SeaBIOS puts them
        .set PM_ENABLE, 0x602
        .set PM_CONTROL, 0x604
        .set POWER_BUTTON, 0x100
        .set POWER_OFF, 0x2000
        .set TICKS, 182

        sti
        mov $PM_ENABLE, %dx
        mov $POWER_BUTTON, %ax
        out %ax, %dx
        mov $2, %cx
        call write

        mov $PM_STATUS, %dx
idle:   hlt
        in %dx, %ax
        test $POWER_BUTTON, %ax
        jz idle

        mov $TICKS, %cx
linger: hlt
        loop linger
        mov $3, %cx
        call write
        mov $PM_CONTROL, %dx
        mov $POWER_OFF, %ax
        out %ax, %dx
off:    jmp off

write:  push $0                         # to sector %cx of the first disk, by the BIOS
        pop %es
        mov $0x7c00, %bx
        mov $0x80, %dx
        mov $0x301, %ax
        int $0x13
        ret

        .org 510
        .word 0xaa55
