package io.mirrorctl.attach.worker;

import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.SequencedSet;
import java.util.Set;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/**
 * The changes to an attached device that are not durable yet. A change is a write, a discard or a
 * zeroing request.
 *
 * <p>Replaying the unflushed changes in order never overwrites newer data, no matter when a worker
 * is killed. Four rules make the replay safe:
 *
 * <ol>
 *   <li>Overlapping changes are applied one at a time, oldest first. This order ensures that when a
 *       flush makes a change durable, all older changes to the same bytes are durable too.
 *   <li>Changes are removed from the request log oldest first. However, a change may be removed
 *       early if a newer change in the log overwrites it completely.
 *   <li>If the array refuses a write, newer changes do not have to wait for that write. Instead,
 *       where a newer change overlaps the refused write, the newer data replaces the refused
 *       write's data in the log.
 *   <li>A write that is sent with FUA leaves the log when it completes. A write is therefore never
 *       sent with FUA while an older change in the log overlaps it.
 * </ol>
 */
final class UnflushedWriteQueue {
  private final RequestLog log;
  private final KernelReplyQueue replies;
  private final Consumer<KernelRequest> enqueue;
  private final SequencedSet<KernelRequest> all = new LinkedHashSet<>();
  private final OverlappingRequestIndex index = new OverlappingRequestIndex();

  /** Acknowledged writes that are being sent again. */
  private final Set<KernelRequest> replaying = new LinkedHashSet<>();

  private final Set<KernelRequest> refused = new LinkedHashSet<>();

  /**
   * The write-through changes that the node has applied. The reply to each change is delayed until
   * the change is durable.
   */
  private final Set<KernelRequest> writeThrough = new LinkedHashSet<>();

  private int appliedPages;
  private long generation;

  UnflushedWriteQueue(RequestLog log, KernelReplyQueue replies, Consumer<KernelRequest> enqueue) {
    this.log = log;
    this.replies = replies;
    this.enqueue = enqueue;
  }

  /**
   * Appends a write or other modifying request, which must be newer than all requests in the queue.
   */
  void add(KernelRequest change) {
    all.add(change);
    index.add(change);
    queue(change);
  }

  private void queue(KernelRequest change) {
    change.progress = KernelRequest.Progress.QUEUED;
    if (change.isAcknowledged()) {
      change.replayed = true;
      replaying.add(change);
    }
    enqueue.accept(change);
  }

  /**
   * Returns whether a write, discard or zeroing request can be sent now. If the change has to wait
   * for an overlapping request, it is queued again when that request completes.
   */
  boolean tryStart(KernelRequest change) {
    List<KernelRequest> others = index.overlapping(change);
    for (int i = others.size() - 1; i >= 0; i--) {
      KernelRequest other = others.get(i);
      if (other.progress == KernelRequest.Progress.IN_FLIGHT
          || (other.progress == KernelRequest.Progress.QUEUED
              && other.sequence < change.sequence)) {
        other.waiters.add(change);
        return false;
      }
    }
    return true;
  }

  /** Returns whether a write that is about to start may be sent with FUA. */
  boolean allowsDurableWrite(KernelRequest write) {
    // If other writes are unflushed, the next flush needs a round trip anyway.
    return appliedPages == 0 && !overlapsOlderChange(write);
  }

  private boolean overlapsOlderChange(KernelRequest write) {
    List<KernelRequest> others = index.overlapping(write);
    return !others.isEmpty() && others.getFirst().sequence < write.sequence;
  }

  /** Records that the node has executed a change with FUA. */
  void onDurable(KernelRequest write) {
    remove(write, true);
    releaseWaiters(write);
  }

  private void releaseWaiters(KernelRequest change) {
    replaying.remove(change);
    change.waiters.forEach(enqueue);
    change.waiters.clear();
  }

  /** Records that the node has executed a request that modifies data. */
  void onApplied(KernelRequest change) {
    change.progress = KernelRequest.Progress.APPLIED;
    change.firstRefusalMillis = KernelRequest.NEVER;
    appliedPages += change.pages();
    if (change.kind != KernelRequest.Kind.WRITE || log.isInReserve(change)) {
      writeThrough.add(change);
    } else if (!change.isAcknowledged()) {
      replies.acknowledge(change);
    }
    for (KernelRequest older : index.overlapping(change)) {
      if (older.sequence < change.sequence && older.isAcknowledged()) {
        supersede(older, change);
      }
    }
    releaseWaiters(change);
  }

  private void supersede(KernelRequest older, KernelRequest newer) {
    boolean fullyOverwritten =
        newer.isAcknowledged() && newer.offset <= older.offset && older.end() <= newer.end();
    if (fullyOverwritten && older.progress != KernelRequest.Progress.QUEUED) {
      remove(older, true);
    } else if (older.progress != KernelRequest.Progress.APPLIED) {
      log.copyOverlap(newer, older);
    }
  }

  /**
   * Marks a change as failed. An acknowledged write stays in the request log, because the log might
   * hold the only copy of the write's data.
   */
  void onFailed(KernelRequest change) {
    if (change.isAcknowledged()) {
      change.progress = KernelRequest.Progress.REFUSED;
      refused.add(change);
    } else {
      remove(change, false);
    }
    releaseWaiters(change);
  }

  private void remove(KernelRequest change, boolean success) {
    if (all.remove(change)) {
      index.remove(change);
      refused.remove(change);
      writeThrough.remove(change);
      appliedPages -= change.progress == KernelRequest.Progress.APPLIED ? change.pages() : 0;
      generation += change.replayed ? 1 : 0;
      replies.finish(change, success);
    }
  }

  /** Returns the changes that a flush would cover if it were sent now, oldest first. */
  List<KernelRequest> flushable() {
    List<KernelRequest> covered = new ArrayList<>();
    for (KernelRequest change : all) {
      if (change.progress == KernelRequest.Progress.APPLIED) {
        covered.add(change);
      }
    }
    return covered;
  }

  /** Removes the changes that a successful flush has covered. */
  void retire(List<KernelRequest> covered) {
    for (KernelRequest change : covered) {
      remove(change, true);
    }
  }

  /**
   * Queues all unflushed changes for replay on the next connection. Changes that the array has
   * refused are skipped.
   */
  void replay() {
    appliedPages = 0;
    writeThrough.clear();
    for (KernelRequest change : all) {
      change.waiters.clear();
      if (change.progress != KernelRequest.Progress.REFUSED) {
        queue(change);
      }
    }
  }

  /** Postpones the replay of the remaining writes until the next flush. */
  void deferReplay() {
    List.copyOf(replaying).forEach(this::onFailed);
  }

  void retryRefused() {
    refused.forEach(this::queue);
    refused.clear();
  }

  void failWriteThrough() {
    List.copyOf(writeThrough).forEach(this::onFailed);
  }

  /**
   * Copies the data of overlapping acknowledged writes into a read's buffer, and returns those
   * writes. The data that was read from the disks might be stale, because the array can lose
   * unflushed writes. Such a loss is not detected until the next flush.
   */
  List<KernelRequest> overlay(KernelRequest read) {
    List<KernelRequest> writes = all.isEmpty() ? List.of() : index.overlapping(read);
    if (!writes.isEmpty()) {
      writes.removeIf(change -> !change.isAcknowledged());
      writes.forEach(write -> log.copyOverlap(write, read));
    }
    return writes;
  }

  /**
   * Returns a counter that increases whenever a replayed write is removed from the request log. If
   * the counter changes during a read, the read must be repeated. The reason is that the read might
   * have reached the disks before the write was replayed. In that case the read lacks the write's
   * data, which the log can no longer supply.
   */
  long generation() {
    return generation;
  }

  @Nullable KernelRequest oldest() {
    return all.isEmpty() ? null : all.getFirst();
  }

  boolean isEmpty() {
    return all.isEmpty();
  }

  boolean isReplaying() {
    return !replaying.isEmpty();
  }

  boolean hasRefused() {
    return !refused.isEmpty();
  }

  boolean hasWriteThrough() {
    return !writeThrough.isEmpty();
  }

  /** Returns the number of data pages that the next flush would free. */
  int appliedPages() {
    return appliedPages;
  }
}
