# This is the boot sector that `boot ipxe` writes to the LUN. It reads 32 KiB from sector 64, and writes the data to
# each of the next three ranges of 64 sectors, waiting 9 s before each write. It prints the duration of each write in
# BIOS ticks (18.2 per second).
.intel_syntax noprefix
.code16
.set ticks, 0x46c
.set pause, 160

  ljmp 0, offset start
start:
  xor ax, ax
  mov ds, ax
  mov ss, ax
  mov sp, 0x7c00
  mov drive, dl
  mov ah, 0x42
  call transfer

  mov bp, 3
next:
  add word ptr sector, 64
  mov bx, ds:ticks
rest:
  sti # iPXE returns with interrupts disabled.
  hlt
  mov ax, ds:ticks
  sub ax, bx
  cmp ax, pause
  jb rest

  mov bx, ds:ticks
  mov ax, 0x4300
  call transfer
  mov ax, ds:ticks
  sub ax, bx
  call print
  dec bp
  jnz next
reset:
  mov al, 0xfe
  out 0x64, al
  hlt
  jmp reset

# Reads if AH is 0x42, writes if it is 0x43.
transfer:
  mov dl, drive
  mov si, offset packet
  int 0x13
  jc reset # The script detects the error by the missing line of output.
  ret

# Prints AX as a line of four digits.
print:
  mov cx, 4
digit:
  rol ax, 4
  push ax
  and al, 15
  cmp al, 10
  sbb al, 0x69
  das
  call put
  pop ax
  loop digit
  mov al, '\n'
put:
  mov ah, 1
  xor dx, dx
  int 0x14
  ret

drive: .byte 0
packet:
  .byte 16, 0
  .word 64 # sectors
  .word 0, 0x1000 # buffer address
sector:
  .quad 64

  .org 510
  .word 0xaa55
