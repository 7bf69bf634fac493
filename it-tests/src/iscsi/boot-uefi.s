# This is the program that `boot uefi` writes to the LUN. The file `data` makes it large enough for UEFI to load it with
# a READ of 65,535 blocks. If the target rejects that command, UEFI retries with half the length, so the program also
# sends such a READ itself. It prints the CRC of the data that UEFI loaded, and then the CRC of the blocks that it read.
.intel_syntax noprefix
.set boot_services, 96 # in the system table
.set locate_protocol, 320 # in the boot services
.set calculate_crc32, 344
.set execute, 32 # in EFI_SCSI_IO_PROTOCOL
.set blocks, 65535

.text
.globl start
start:
  sub rsp, 40
  mov rbx, [rdx + boot_services]
  mov edx, offset end - data
  call report

  lea rcx, protocol[rip]
  xor edx, edx
  lea r8, lun[rip]
  call [rbx + locate_protocol]
  lea rax, data[rip]
  mov packet[rip + 8], rax
  lea rax, command[rip]
  mov packet[rip + 32], rax
  mov rcx, lun[rip]
  lea rdx, packet[rip]
  xor r8d, r8d
  call [rcx + execute]
  mov edx, blocks * 512
  call report

reset:
  mov al, 0xfe
  out 0x64, al
  hlt
  jmp reset

# Prints the CRC of the first EDX bytes at `data` as a line.
report:
  sub rsp, 40
  lea rcx, data[rip]
  lea r8, crc[rip]
  call [rbx + calculate_crc32]
  mov esi, crc[rip]
  mov ecx, 8
digit:
  rol esi, 4
  mov eax, esi
  and eax, 15
  lea rdx, digits[rip]
  mov al, [rdx + rax]
  call put
  loop digit
  mov al, '\n'
  call put
  add rsp, 40
  ret

# Writes AL to the serial port.
put:
  mov ah, al
  mov dx, 0x3fd
full:
  in al, dx
  test al, 0x20
  jz full
  mov al, ah
  mov dx, 0x3f8
  out dx, al
  ret

.data
digits: .ascii "0123456789abcdef"
crc: .long 0
protocol: # GUID of EFI_SCSI_IO_PROTOCOL
  .long 0x932f47e6
  .short 0x2362, 0x4002
  .byte 0x80, 0x3e, 0x3c, 0xd5, 0x4b, 0x13, 0x8f, 0x85
lun: .quad 0
command: # READ(10) from block 0
  .byte 0x28, 0, 0, 0, 0, 0, 0, blocks >> 8, blocks & 255, 0
  .balign 8
packet:
  .quad 0, 0, 0, 0, 0 # timeout (none), input buffer, output buffer (none), sense buffer (none), CDB
  .long blocks * 512, 0
  .byte 10, 0, 0, 0, 0 # CDB length; the direction is read
  .balign 8
data: .incbin "data"
end:
