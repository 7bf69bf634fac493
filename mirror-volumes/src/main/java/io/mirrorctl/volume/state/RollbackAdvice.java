package io.mirrorctl.volume.state;

import java.util.Optional;
import java.util.UUID;

/**
 * What a node knows about the rollback of an incomplete volume.
 *
 * @param target the snapshot that finishes the rollback, as {@code VOLUME@NAME}
 * @param undo the snapshot that undoes it
 * @param running whether a live node is working on the volume
 */
public record RollbackAdvice(UUID array, String target, Optional<String> undo, boolean running) {}
