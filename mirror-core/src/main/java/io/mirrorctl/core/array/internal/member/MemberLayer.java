package io.mirrorctl.core.array.internal.member;

/** The state of the member layer that all disks of an array share. */
public record MemberLayer(
    DiskWatchdog watchdog, SectorSize sectorSize, MaxMemberSectorSize maxSectorSize) {}
