package io.mirrorctl.volume.state;

import static java.util.Objects.requireNonNull;

import java.util.Optional;

/**
 * The snapshots of a volume's unfinished rollback. The record only advises operators, and nothing
 * acts on it, because a restored store can revive it. Its components are the keys of the stored
 * form.
 *
 * @param target the snapshot that is being restored, as {@code VOLUME@NAME}
 * @param undo the snapshot of the data that is being replaced
 */
public record RollbackRecord(String target, Optional<String> undo) {
  public RollbackRecord {
    requireNonNull(target);
    requireNonNull(undo);
  }

  /** Omits the undo snapshot while that snapshot is itself being restored. */
  public RollbackRecord forOperators() {
    return new RollbackRecord(target, undo.filter(label -> !label.equals(target)));
  }
}
