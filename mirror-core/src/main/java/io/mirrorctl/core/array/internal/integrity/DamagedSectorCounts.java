package io.mirrorctl.core.array.internal.integrity;

/**
 * The number of sectors in each list of an array's {@link DamageLog}.
 *
 * @param damagedSectors sectors in which no member matched the checksum
 * @param differingSectors sectors in which the members differ and have not been repaired
 * @param uncertainSectors sectors in which a recovery chose a copy that it could not verify; an
 *     ordinary crash causes such sectors too, so they do not indicate a fault
 */
public record DamagedSectorCounts(
    long damagedSectors, long differingSectors, long uncertainSectors) {}
