package io.mirrorctl.cluster;

import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockOwner;
import io.mirrorctl.dlm.lock.LockTable;
import io.mirrorctl.dlm.store.Bytes;
import java.util.Comparator;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * The node that is resyncing, rebuilding or checking an array, or is next in line to do so.
 *
 * @param slot the node's slot
 */
public record ResyncLockHolder(int slot, Work work) {
  /**
   * The annotation that a node attaches to the resync lock during a consistency check. Nodes of
   * earlier releases attach no annotation.
   */
  static final Bytes CHECK_NOTE = Bytes.utf8("check");

  /** The annotation that a node attaches to the resync lock during the computation of checksums. */
  static final Bytes CHECKSUM_NOTE = Bytes.utf8("checksums");

  /** The kind of work that a node does while it holds the resync lock. */
  public enum Work {
    COPY,
    CHECK,
    /** The node computes checksums. */
    FILL
  }

  /**
   * Finds the node that holds or is waiting for the resync lock. A node that is only repairing a
   * read error is ignored. A node that has requested the lock for a resync, rebuild or check takes
   * precedence over a node that is computing checksums.
   *
   * @param table a lock table that contains {@link ClusterResyncPermitIssuer#RESOURCE}
   */
  static Optional<ResyncLockHolder> findIn(LockTable table) {
    return table.resources().stream()
        .filter(lock -> lock.name().equals(ClusterResyncPermitIssuer.RESOURCE))
        .flatMap(lock ->
            holdersThenWaiters(lock)
                .map(owner -> new ResyncLockHolder(owner.slot(), work(lock, owner))))
        .sorted(Comparator.comparing(copier -> copier.work() == Work.FILL))
        .findFirst();
  }

  private static Stream<LockOwner> holdersThenWaiters(LockTable.Resource lock) {
    return Stream.concat(
        lock.held().stream().filter(held -> held.mode() == LockMode.PW).map(LockTable.Held::owner),
        lock.waiting().stream()
            .filter(waiting -> waiting.wanted() == LockMode.PW)
            .map(LockTable.Waiting::owner));
  }

  /**
   * Returns the kind of work that a lock owner does, based on the annotation that the owner
   * attached to the lock. A node that is waiting for the lock can also attach an annotation,
   * because it already holds the lock in null (NL) mode.
   */
  private static Work work(LockTable.Resource lock, LockOwner owner) {
    Bytes note =
        lock.held().stream()
            .filter(held -> held.owner().equals(owner))
            .map(LockTable.Held::note)
            .findFirst()
            .orElse(Bytes.EMPTY);
    return note.equals(CHECKSUM_NOTE)
        ? Work.FILL
        : note.equals(CHECK_NOTE) ? Work.CHECK : Work.COPY;
  }
}
