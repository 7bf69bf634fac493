package io.mirrorctl.volume.state;

import java.util.List;

/**
 * The outcome of a create.
 *
 * @param existed whether an earlier command had created the same volume
 * @param pools the pool of each copy, as {@code HOST:POOL}
 */
public record CreatedVolume(VolumeRecord record, boolean existed, List<String> pools) {}
