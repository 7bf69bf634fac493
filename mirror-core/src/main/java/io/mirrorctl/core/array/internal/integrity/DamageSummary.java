package io.mirrorctl.core.array.internal.integrity;

/**
 * The number of sectors in each list of an array's {@link DamageLog}.
 *
 * @param damagedSectors sectors in which no member matched the checksum
 * @param differingSectors sectors in which the members differ and have not been repaired
 * @param uncertainSectors sectors in which a recovery chose a copy without proof; an ordinary crash
 *     causes these too, so they are not a fault
 */
public record DamageSummary(long damagedSectors, long differingSectors, long uncertainSectors) {}
