# These settings direct UEFI's built-in initiator to the LUN of `boot uefi`. They are encoded as OVMF variables in flash
# memory, with the layout of EDK2's IScsiDxe and MdeModulePkg. The file `target` contains the name of the target.
.set attributes, 3 # The variables are non-volatile and visible only to UEFI.

# Starts a variable with the given name and vendor GUID. Its data extends to the next `end`.
.macro variable name:req, owner:req
  .balign 4, 0xff
  .short 0x55aa, 0x3f
  .long attributes
  .fill 28, 1, 0
  .long 2f - 1f, 3f - 2f
  \owner
1:
  .string16 "\name"
2:
.endm

.macro end
3:
.endm

# GUIDs of the settings and of the initiator's name
.macro config
  .long 0x4b47d616
  .short 0xa8d6, 0x4552
  .byte 0x9d, 0x44, 0xcc, 0xad, 0x2e, 0x0f, 0x4c, 0xf9
.endm
.macro initiator
  .long 0x59324945
  .short 0xec44, 0x4c0d
  .byte 0xb1, 0xcd, 0x9d, 0xb1, 0x39, 0xdf, 0x07, 0x0c
.endm

.macro address a=0, b=0, c=0, d=0
  .byte \a, \b, \c, \d
  .fill 12, 1, 0
.endm

variable "I_NAME", initiator
  .string "iqn.2026-01.com.example:uefi"
end

# Without this variable, the initiator starts with empty settings.
variable "InitialAttemptOrder", config
  .byte 1, 2, 3, 4, 5, 6, 7, 8
end

variable "AttemptOrder", config
  .byte 1
end

variable "Attempt 1", initiator
  .fill 17, 1, 0
  .byte 1 # attempt number
  .fill 8, 1, 0
  .ascii "Attempt 1\0\0\0"
4:
  .ascii "52:54:00:12:34:56"
  .org 4b + 96
  address # DNS
  address
  address # DHCP
  .short 3260
  .byte 1, 0 # enabled, IPv4
  address 10, 0, 2, 15
  .byte 255, 255, 255, 0
  address 10, 0, 2, 2
  .byte 0, 0 # DHCP disabled
5:
  .incbin "target"
  .org 5b + 224
  address 10, 0, 3, 1
  .byte 24
  .quad 0 # LUN
  .short 5000 # connection timeout in ms
  .byte 3 # connection attempts
  .fill 6 + 1 + 2 + 16 + 1 + 255, 1, 0
  .byte 1, 0 # one-way CHAP
  .ascii "mirrorctl"
  .fill 127 - 9, 1, 0
  .incbin "secret" # 16 characters
  .fill 1 + 127 + 17, 1, 0
  .byte 0, 1 # active
end
