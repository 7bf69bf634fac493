package io.mirrorctl.core.array.internal.membership;

import com.google.errorprone.annotations.CanIgnoreReturnValue;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.readd.DiskFailure;
import io.mirrorctl.core.readd.DiskFailureRecord;
import io.mirrorctl.core.readd.DiskFailureRecordStore;
import io.mirrorctl.core.readd.DiskId;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Instant;
import java.time.InstantSource;
import java.util.List;
import java.util.Optional;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.UnaryOperator;
import org.jspecify.annotations.Nullable;

/**
 * A journal that writes the disk failures observed by this node to the array's {@link
 * DiskFailureRecordStore}. Reports are queued until they can be stored, so the array can fail a
 * member even when the store is unavailable.
 *
 * <p>Threading: any thread. Concurrent updates can store a report twice, but the duplicate has no
 * effect.
 */
public final class DiskFailureRecorder {
  private static final System.Logger LOG = System.getLogger(DiskFailureRecorder.class.getName());

  /** The maximum number of failure reports to queue until the array's failure store is open. */
  private static final int MAX_PENDING = 256;

  private final InstantSource clock;
  private final Queue<UnaryOperator<DiskFailureRecord>> pending = new ConcurrentLinkedQueue<>();
  private volatile @Nullable DiskFailureRecordStore store;
  private volatile boolean closed;

  /** The event count at which read errors of the last in-sync member were last stored. */
  private volatile long sourceErrorEvents = -1;

  DiskFailureRecorder(InstantSource clock) {
    this.clock = clock;
  }

  public void open(DiskFailureRecordStore opened) {
    store = opened;
  }

  public boolean isOpen() {
    return store != null;
  }

  /** Queues a report without blocking. */
  public void report(DiskId disk, DiskFailure failure) {
    Instant now = clock.instant();
    enqueue(record -> record.withFailure(disk, failure, now));
  }

  /** Queues an idempotent change without blocking. */
  public void enqueue(UnaryOperator<DiskFailureRecord> change) {
    if (isOpen() || pending.size() < MAX_PENDING) {
      pending.add(change);
    }
  }

  /** Queues a report for each member that has become faulty in the new member set. */
  public void reportFailures(MemberSet before, MemberSet after) {
    for (MirrorLeg leg : before.notFaulty()) {
      Member member = leg.member();
      if (after.find(member).filter(MirrorLeg::isFaulty).isPresent()) {
        reportFailure(member, before.events(), after.events());
      }
    }
  }

  /**
   * Queues a failure report for a member. The array's event count went from {@code before} to
   * {@code after} when the member was marked as failed. After a takeover from a dead node, the
   * event count in the member's own superblock can be far lower than the array's event count. The
   * takeover raises the event count, but does not update the disks that are about to be failed.
   */
  private void reportFailure(Member member, long before, long after) {
    long lastWritten = Math.min(before, member.superblock().events());
    report(member.id(), new DiskFailure(member.failureCause(), lastWritten, after));
  }

  /**
   * Queues the identities of the new disks and spares that receive a role. The superblocks list
   * only their numbers, so a later start without such a disk could not tell which one is missing.
   */
  public void reportNewMembers(MemberSet before, MemberSet after) {
    for (MirrorLeg leg : after.newlyWritable(before)) {
      if (!leg.member().superblock().isActive()) {
        DiskId disk = leg.member().id();
        enqueue(record -> record.withMember(disk, before.events()));
      }
    }
  }

  /**
   * Stores why the given members are about to be failed. The members also learn the causes that
   * other nodes have stored, because the recovery of an interrupted change can fail them at a later
   * event count.
   */
  public void recordFailing(MemberSet set, Set<Integer> numbers) {
    for (MirrorLeg leg : set.notFaulty()) {
      Member member = leg.member();
      if (numbers.contains(member.devNumber())) {
        reportFailure(member, set.events(), set.events() + 1);
        tryRead()
            .flatMap(record -> record.find(member.uuid()))
            .ifPresent(entry -> member.recordFailureCause(entry.cause()));
      }
    }
  }

  /** Stores that the only in-sync member of the set has had a read error. */
  public void recordSourceErrors(MemberSet set) {
    if (!isOpen() || set.isComplete() || set.events() == sourceErrorEvents) {
      return;
    }
    try {
      update(DiskFailureRecord::withSourceErrors);
      sourceErrorEvents = set.events();
    } catch (IOException e) {
      // The automatic re-add tries again in each pass.
      LOG.log(Level.WARNING, "cannot record a read error: {0}", e.getMessage());
    }
  }

  /** Stores the queued reports. If they cannot be stored, they stay queued for the next update. */
  public void flush() {
    if (!pending.isEmpty()) {
      var _ = tryRead();
    }
  }

  /** Works like {@link #read}, but logs an error instead of throwing it. */
  public Optional<DiskFailureRecord> tryRead() {
    try {
      return Optional.of(read());
    } catch (IOException e) {
      LOG.log(Level.WARNING, "cannot record why a disk failed: {0}", e.getMessage());
      return Optional.empty();
    }
  }

  /**
   * Stores the queued reports, and waits for an update that is in progress. Later changes fail,
   * because they could overwrite the record of the next start, or restore an erased one.
   */
  public void close() {
    flush();
    closed = true;
    try {
      var _ = read(); // The store runs one update at a time.
    } catch (IOException _) {
      // The flush has already logged the reports that cannot be stored.
    }
  }

  /** Stores the queued reports and returns the {@link DiskFailureRecord}. */
  public DiskFailureRecord read() throws IOException {
    return update(record -> record);
  }

  /**
   * Stores the queued reports together with a change to the record. Returns an empty record if
   * there is no store.
   */
  @CanIgnoreReturnValue
  public DiskFailureRecord update(UnaryOperator<DiskFailureRecord> change) throws IOException {
    DiskFailureRecordStore target = store;
    if (target == null) {
      return DiskFailureRecord.EMPTY;
    }
    List<UnaryOperator<DiskFailureRecord>> reports = List.copyOf(pending);
    var refused = new AtomicBoolean();
    DiskFailureRecord result =
        target.update(stored -> {
          DiskFailureRecord record = stored;
          for (UnaryOperator<DiskFailureRecord> report : reports) {
            record = report.apply(record);
          }
          DiskFailureRecord next = change.apply(record);
          refused.set(closed && !next.equals(stored));
          return refused.get() ? stored : next;
        });
    if (refused.get()) {
      throw new IOException("the array has stopped");
    }
    pending.removeAll(reports);
    return result;
  }
}
