package io.mirrorctl.attach.worker;

/**
 * The properties of an array at the time it was attached.
 *
 * @param discards whether a discard releases storage and leaves zeroes
 */
public record AttachedDeviceGeometry(long bytes, int sectorBytes, boolean discards) {}
