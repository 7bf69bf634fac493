package io.mirrorctl.dlm.cluster;

import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockTable;
import io.mirrorctl.dlm.lock.Owner;
import io.mirrorctl.dlm.store.Bytes;
import java.util.Comparator;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * The node that copies between the members, or is next to do so.
 *
 * @param slot its slot
 */
public record Copier(int slot, Work work) {
  /** The note of a node that compares; nodes of earlier releases leave none. */
  static final Bytes CHECKS = Bytes.utf8("check");

  /** The note of a node that makes checksums. */
  static final Bytes FILLS = Bytes.utf8("checksums");

  /** What a node does in its turn. */
  public enum Work {
    COPY,
    CHECK,
    /** It makes checksums. */
    FILL
  }

  /**
   * Finds it in the lock that a node holds meanwhile. Repairs of read errors do not count, and a
   * node that makes checksums counts only if no other work waits.
   *
   * @param table with the lock {@link ResyncTurns#RESOURCE}
   */
  static Optional<Copier> in(LockTable table) {
    return table.resources().stream()
        .filter(lock -> lock.name().equals(ResyncTurns.RESOURCE))
        .flatMap(lock -> inTurns(lock).map(owner -> new Copier(owner.slot(), work(lock, owner))))
        .sorted(Comparator.comparing(copier -> copier.work() == Work.FILL))
        .findFirst();
  }

  private static Stream<Owner> inTurns(LockTable.Resource lock) {
    return Stream.concat(
        lock.held().stream().filter(held -> held.mode() == LockMode.PW).map(LockTable.Held::owner),
        lock.waiting().stream()
            .filter(waiting -> waiting.wanted() == LockMode.PW)
            .map(LockTable.Waiting::owner));
  }

  /** A node that waits holds NL, with the note of its request. */
  private static Work work(LockTable.Resource lock, Owner owner) {
    Bytes note =
        lock.held().stream()
            .filter(held -> held.owner().equals(owner))
            .map(LockTable.Held::note)
            .findFirst()
            .orElse(Bytes.EMPTY);
    return note.equals(FILLS) ? Work.FILL : note.equals(CHECKS) ? Work.CHECK : Work.COPY;
  }
}
