package io.mirrorctl.dlm.message;

import io.mirrorctl.dlm.lock.Grant;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockOutcome;
import io.mirrorctl.dlm.lock.LockRecords;
import io.mirrorctl.dlm.lock.RunOutcome;
import io.mirrorctl.dlm.lock.ValueBlock;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;

/**
 * One node's locks, whose requests reach the lock records one commit at a time, under the caller's
 * control. The result of a commit is delivered immediately, because delaying it would change
 * nothing that delaying the recipient's next commit does not.
 */
final class SteppedLocks implements BroadcastProtocolLocks {
  /** A request in flight. */
  private interface Work {
    void commit();
  }

  private final LockRecords records;
  private final int slot;
  private final Set<Integer> members;
  private final List<Work> pending = new ArrayList<>();
  private final List<Run> waiting = new ArrayList<>();
  private Runnable ackWanted = () -> {};
  private String ownAck = "";
  private long blockedRequest;

  /**
   * A hash of all notifications to this node, in order. Nodes that received the same notifications
   * are in the same state.
   */
  private long notificationHash;

  /**
   * Creates the locks of one node.
   *
   * @param members the slots of the lockspace's members, as this node knows them
   */
  SteppedLocks(LockRecords records, int slot, Set<Integer> members) {
    this.records = records;
    this.slot = slot;
    this.members = members;
  }

  void listen(BroadcastChannel channel) {
    ownAck = channel.ownAck();
    ackWanted = channel::onAckRequested;
  }

  /** Returns the number of requests in flight. */
  int pending() {
    return pending.size();
  }

  /**
   * Returns whether this node has no request in flight or waiting, and will be notified of the next
   * message.
   */
  boolean isIdle() {
    return pending.isEmpty()
        && waiting.isEmpty()
        && blockedRequest == 0
        && records.grant(slot, ownAck).map(Grant::mode).equals(Optional.of(LockMode.CR));
  }

  /** Commits one of the requests in flight. */
  void commit(int which) {
    pending.remove(which).commit();
  }

  /**
   * Rereads the records after a change, because a waiting request may have been granted or a
   * different node may now be waiting for this one. Returns whether this node was notified of
   * anything.
   */
  boolean poll() {
    long before = notificationHash;
    for (Run run : List.copyOf(waiting)) {
      run.checkGranted();
    }
    long now = records.blockedRequest(slot, ownAck);
    if (now != blockedRequest) {
      blockedRequest = now;
      if (now != 0) {
        recordNotification("wanted");
        ackWanted.run();
      }
    }
    return notificationHash != before;
  }

  /** Replaces the history of this node's notifications with the given value. */
  void forget(Object rest) {
    notificationHash = rest.hashCode();
  }

  void recordNotification(Object notification) {
    notificationHash = notificationHash * 0x9E3779B97F4A7C15L + notification.hashCode() + 1;
    notificationHash ^= notificationHash >>> 29;
  }

  long notificationHash() {
    return notificationHash;
  }

  /** A sequence of lock requests that proceeds as far as they are granted. */
  private final class Run implements Work {
    private final List<ResourceRequest> requests;
    private final List<Grant> grants = new ArrayList<>();
    private final CompletableFuture<RunOutcome> result = new CompletableFuture<>();
    private boolean cancelled;

    private Run(List<ResourceRequest> requests) {
      this.requests = requests;
    }

    private ResourceRequest next() {
      return requests.get(grants.size());
    }

    @Override
    public void commit() {
      LockRecords.Outcome outcome = LockRecords.Outcome.GRANTED;
      while (grants.size() < requests.size() && outcome == LockRecords.Outcome.GRANTED) {
        outcome = records.request(slot, next().resource(), next().request());
        if (outcome == LockRecords.Outcome.GRANTED) {
          grants.add(records.grant(slot, next().resource()).orElseThrow());
        }
      }
      switch (outcome) {
        case GRANTED -> end(new LockOutcome.Granted(grants.getLast()));
        case QUEUED -> waiting.add(this);
        case BUSY -> end(new LockOutcome.Busy());
        case DEADLOCK -> end(new LockOutcome.Deadlock());
      }
    }

    private void checkGranted() {
      records
          .grant(slot, next().resource())
          .filter(grant -> grant.mode() == next().request().mode())
          .ifPresent(grant -> {
            waiting.remove(this);
            grants.add(grant);
            if (grants.size() == requests.size()) {
              end(new LockOutcome.Granted(grant));
            } else if (cancelled) {
              end(new LockOutcome.Cancelled());
            } else {
              pending.add(this);
            }
          });
    }

    private void cancel() {
      if (pending.remove(this)) {
        end(new LockOutcome.Cancelled());
      } else if (waiting.contains(this) && !cancelled) {
        cancelled = true;
        pending.add(() -> {
          if (waiting.contains(this) && records.cancel(slot, next().resource())) {
            waiting.remove(this);
            end(new LockOutcome.Cancelled());
          }
        });
      }
    }

    private void end(LockOutcome last) {
      recordNotification(last.getClass().getName());
      grants.forEach(grant -> {
        recordNotification(grant.value());
        recordNotification(grant.notes());
      });
      result.complete(new RunOutcome(grants, last));
    }
  }

  @Override
  public int slot() {
    return slot;
  }

  @Override
  public Set<Integer> members() {
    return Set.copyOf(members);
  }

  @Override
  public CompletableFuture<RunOutcome> run(List<ResourceRequest> requests) {
    var run = new Run(List.copyOf(requests));
    pending.add(run);
    return run.result;
  }

  @Override
  public CompletableFuture<ValueBlock> read(String resource) {
    var result = new CompletableFuture<ValueBlock>();
    pending.add(() -> {
      recordNotification(records.value(resource));
      result.complete(records.value(resource));
    });
    return result;
  }

  @Override
  public void cancel(String resource) {
    for (Run run : List.copyOf(waiting)) {
      if (run.requests.stream().anyMatch(request -> request.resource().equals(resource))) {
        run.cancel();
      }
    }
    for (Work work : List.copyOf(pending)) {
      if (work instanceof Run run
          && run.requests.stream().anyMatch(request -> request.resource().equals(resource))) {
        run.cancel();
      }
    }
  }

  @Override
  public CompletableFuture<Set<Integer>> blockingSlots() {
    return CompletableFuture.completedFuture(Set.of());
  }

  @Override
  public CompletableFuture<Void> release() {
    throw new UnsupportedOperationException("nobody closes a channel here");
  }
}
