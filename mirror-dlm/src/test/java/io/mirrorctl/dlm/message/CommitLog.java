package io.mirrorctl.dlm.message;

import io.mirrorctl.dlm.lock.LockRecordInspector;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.StoreOp;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.BiPredicate;

/**
 * A log of the commits that changed the locks of one lockspace, in the order in which the servers
 * applied them. It yields the lock modes after each commit.
 */
final class CommitLog {
  private static final String LOCKS = "/locks/";

  private record AppliedCommit(long order, boolean guessed, List<StoreOp> ops) {
    /**
     * Returns whether this commit is at or before the given order. A commit whose position was
     * guessed comes after the commit whose order it shares.
     */
    boolean isUpTo(long other) {
      return order < other || (order == other && !guessed);
    }
  }

  /**
   * A commit whose response was lost. When its node submitted it, the node knew of the commits up
   * to the order {@code after}.
   */
  private record InDoubtCommit(long after, List<StoreOp> ops) {}

  private final List<AppliedCommit> done = new ArrayList<>();
  private final List<InDoubtCommit> unknown = new ArrayList<>();

  static boolean changesLocks(List<StoreOp> ops) {
    return ops.stream().anyMatch(op -> !(op instanceof StoreOp.Check) && op.path().contains(LOCKS));
  }

  synchronized void add(long order, List<StoreOp> ops) {
    done.add(new AppliedCommit(order, false, ops));
  }

  /**
   * Records a commit whose response was lost.
   *
   * @param after the order of the last commit that the node knew of when it submitted this one
   */
  synchronized void addUnknown(long after, List<StoreOp> ops) {
    unknown.add(new InDoubtCommit(after, ops));
  }

  /** Returns the order of the latest commit. */
  synchronized long last() {
    return done.stream().mapToLong(AppliedCommit::order).max().orElse(0);
  }

  /**
   * Returns the modes of a sender and a receiver, in the form of the documented table, after each
   * commit that changed one of them, up to the first purge.
   *
   * @param after the order of the commit whose resulting modes form the first row
   */
  synchronized List<ExchangeTable.Row> rows(int sender, int receiver, long after) {
    var now = new HashMap<String, Bytes>();
    var rows = new ArrayList<ExchangeTable.Row>();
    long generation = 0;
    for (AppliedCommit commit : inOrder()) {
      long written = 0;
      for (StoreOp op : commit.ops()) {
        if (!(op instanceof StoreOp.Check) && op.path().contains(LOCKS)) {
          Bytes data = data(op);
          now.put(op.path().substring(op.path().lastIndexOf('/') + 1), data);
          written = Math.max(written, LockRecordInspector.generation(data));
        }
      }
      if (commit.isUpTo(after)) {
        generation = Math.max(generation, written);
        rows.clear();
      } else if (written > generation) {
        break;
      }
      var row = row(now, sender, receiver);
      if (rows.isEmpty() || !rows.getLast().equals(row)) {
        rows.add(row);
      }
    }
    return rows;
  }

  private static ExchangeTable.Row row(Map<String, Bytes> now, int sender, int receiver) {
    String ack = PerReceiverAckExchange.ack(receiver);
    return new ExchangeTable.Row(
        mode(now, BroadcastProtocolLocks.TOKEN, sender),
        mode(now, BroadcastProtocolLocks.MESSAGE, sender),
        mode(now, ack, sender),
        mode(now, BroadcastProtocolLocks.MESSAGE, receiver),
        mode(now, ack, receiver));
  }

  /**
   * Returns a slot's mode on a resource. A node that has never requested the lock is reported in
   * its idle mode.
   */
  private static String mode(Map<String, Bytes> now, String resource, int slot) {
    String mode =
        now.containsKey(resource) ? LockRecordInspector.mode(now.get(resource), slot) : "-";
    return switch (mode) {
      case "-" -> "NL";
      case "->EX" -> "NL->EX";
      default -> mode;
    };
  }

  private static Bytes data(StoreOp op) {
    return switch (op) {
      case StoreOp.Create(_, var data, _) -> data;
      case StoreOp.Put(_, var data, _) -> data;
      case StoreOp.Check _, StoreOp.Delete _ -> throw new AssertionError(op);
    };
  }

  /**
   * Returns the commits in order. A commit whose response was lost is placed as early as possible,
   * if it was applied.
   */
  private List<AppliedCommit> inOrder() {
    var all = new ArrayList<>(done);
    for (InDoubtCommit lost : unknown) {
      if (anyCommitMatches(CommitLog::follows, lost)
          && !anyCommitMatches(CommitLog::replaces, lost)) {
        long builtUpon =
            done.stream()
                .filter(commit -> anyOperationMatches(commit, lost, (op, of) -> follows(of, op)))
                .mapToLong(AppliedCommit::order)
                .max()
                .orElse(0);
        all.add(new AppliedCommit(Math.max(lost.after(), builtUpon), true, lost.ops()));
      }
    }
    // The sort is stable, so commits stay after those that they depend on.
    all.sort(Comparator.comparingLong(AppliedCommit::order));
    return all;
  }

  private boolean anyCommitMatches(BiPredicate<StoreOp, StoreOp> relation, InDoubtCommit lost) {
    return done.stream().anyMatch(commit -> anyOperationMatches(commit, lost, relation));
  }

  private static boolean anyOperationMatches(
      AppliedCommit commit, InDoubtCommit lost, BiPredicate<StoreOp, StoreOp> relation) {
    return commit.ops().stream()
        .anyMatch(op -> lost.ops().stream().anyMatch(of -> relation.test(op, of)));
  }

  /** Returns whether the operation changes what the other operation wrote. */
  private static boolean follows(StoreOp op, StoreOp other) {
    return op instanceof StoreOp.Put(var path, _, int version)
        && path.contains(LOCKS)
        && path.equals(other.path())
        && version == after(other);
  }

  /** Returns whether the operation was applied in place of the lost operation. */
  private static boolean replaces(StoreOp op, StoreOp lost) {
    return !(op instanceof StoreOp.Check)
        && op.path().contains(LOCKS)
        && op.path().equals(lost.path())
        && after(op) == after(lost);
  }

  /**
   * Returns the entry's version after the operation, or the value for "no version" if the operation
   * leaves none.
   */
  private static int after(StoreOp op) {
    return switch (op) {
      case StoreOp.Create _ -> 0;
      case StoreOp.Put(_, _, int version) -> version + 1;
      case StoreOp.Check _, StoreOp.Delete _ -> -1;
    };
  }
}
