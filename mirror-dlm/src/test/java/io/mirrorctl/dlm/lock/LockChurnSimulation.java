package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.lock.LockRig.RigNode;
import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.Store;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.SplittableRandom;
import java.util.function.UnaryOperator;

/**
 * A long simulation of a lockspace in which nodes keep joining and leaving, and each work item has
 * its own lock, which is acquired, possibly after waiting, and released. No node keeps an idle
 * lock, so every record eventually becomes obsolete. The simulation checks that no lock has two
 * owners, that grant numbers increase, that all requests are granted, and that the store does not
 * grow.
 */
final class LockChurnSimulation {
  private static final Duration LONG = Duration.ofMinutes(5);
  private static final int MEMBERS = 4;

  /** The number of work items for which several nodes compete at the same time. */
  private static final int CONTENDED_NAMES = 3;

  private static final LockspaceSettings SETTINGS = new LockspaceSettings(8, Map.of());

  private final LockRig rig;
  private final SplittableRandom random;
  private final List<Worker> workers = new ArrayList<>();
  private final Map<String, Worker> owners = new HashMap<>();
  private final Map<String, Long> numbers = new HashMap<>();
  private final List<String> violations = new ArrayList<>();
  private int names;
  private int granted;
  private boolean stopping;

  LockChurnSimulation(long seed, UnaryOperator<Store> storeWrapper) {
    rig = new LockRig(seed);
    rig.storeWrapper = storeWrapper;
    rig.session = Duration.ofSeconds(3);
    random = rig.simulation.random();
  }

  /** Runs the given number of joins and leaves, and returns the violations found. */
  List<String> run(int changes) {
    for (int i = 0; i < MEMBERS; i++) {
      workers.add(new Worker());
    }
    for (int change = 0; change < changes && violations.isEmpty(); change++) {
      rig.simulation.run(Duration.ofMillis(random.nextInt(4_000)));
      names += CONTENDED_NAMES;
      replaceExpiredNodes();
      injectFault(workers.get(random.nextInt(workers.size())));
    }
    rig.simulation.run(rig.session);
    replaceExpiredNodes();
    stopping = true;
    if (!rig.simulation.runUntil(() -> workers.stream().allMatch(Worker::isIdle), LONG)) {
      violations.add("I9: not served: " + workers.stream().filter(w -> !w.isIdle()).toList());
    }
    return violations;
  }

  /** Declares dead the nodes that were paused long enough to lose their sessions. */
  private void replaceExpiredNodes() {
    for (Worker worker : List.copyOf(workers)) {
      if (!rig.servers.isAlive(worker.node.store.sessionId())) {
        replace(worker);
      }
    }
  }

  private void replace(Worker worker) {
    worker.end();
    rig.declareDead(worker.node);
    workers.set(workers.indexOf(worker), new Worker());
  }

  private void injectFault(Worker worker) {
    SimulatedNode node = worker.node.node;
    switch (random.nextInt(8)) {
      case 0, 1 -> {
        node.kill();
        replace(worker);
      }
      case 2 -> {
        worker.end();
        rig.await(worker.node.lockspace.leave(Lockspace.Leaving.CLEAN));
        replace(worker);
      }
      case 3 -> {
        node.pause();
        rig.simulation.after(Duration.ofMillis(random.nextInt(2_500)), node::resume);
      }
      case 4 -> worker.node.store.dropConnection();
      default -> {}
    }
  }

  int granted() {
    return granted;
  }

  /** Returns the number of records at the end of the run. */
  int records() {
    rig.simulation.run(Duration.ofMinutes(3));
    return rig.await(workers.getFirst().node.store.children("/lockspaces/space/locks")).size();
  }

  /** A node that processes work items one at a time. */
  private final class Worker {
    private final RigNode node = rig.node();
    private final Map<String, Lock> wanted = new HashMap<>();
    private boolean ended;

    Worker() {
      JoinOutcome joined = rig.await(node.join(SETTINGS, new LockspaceListener() {}));
      node.lockspace = ((JoinOutcome.Joined) joined).lockspace();
      node.lockspace.removeUnused();
      node.lockspace.keepLocks();
      next();
    }

    void end() {
      ended = true;
      owners.values().removeIf(owner -> owner == this);
    }

    boolean isIdle() {
      return ended || wanted.isEmpty();
    }

    private void later(Runnable task) {
      node.node
          .loop()
          .after(
              Duration.ofMillis(random.nextInt(300)),
              () -> {
                if (!ended) {
                  task.run();
                }
              });
    }

    private void next() {
      if (stopping) {
        return;
      }
      String name = "order-" + (names + random.nextInt(CONTENDED_NAMES));
      Lock lock = node.lockspace.lock(name);
      wanted.put(name, lock);
      request(name, lock);
    }

    /**
     * Requests a lock. A worker that does not wait retries, and the lock may have become obsolete
     * in between.
     */
    private void request(String name, Lock lock) {
      LockRequest request = LockRequest.to(LockMode.EX);
      boolean waits = random.nextBoolean();
      var _ =
          lock.convert(waits ? request : request.orBusy())
              .thenAccept(outcome -> {
                if (ended) {
                  return;
                }
                switch (outcome) {
                  case LockOutcome.Granted(Grant grant) -> granted(name, lock, grant);
                  case LockOutcome.Busy _ -> later(() -> request(name, lock));
                  case LockOutcome.Halted _ -> end();
                  default -> violations.add("%s: %s is %s".formatted(node, name, outcome));
                }
              });
    }

    private void granted(String name, Lock lock, Grant grant) {
      granted++;
      Worker other = owners.put(name, this);
      if (other != null) {
        violations.add("I8: %s has %s, and %s too".formatted(other, name, this));
      }
      Long before = numbers.put(name, grant.version());
      if (before != null && before >= grant.version()) {
        violations.add(
            "%s: a grant has number %d after %d".formatted(name, grant.version(), before));
      }
      if (grant.value().valid() && !grant.value().content().equals(ValueBlock.ZERO.content())) {
        violations.add("I7: %s has a value that was taken back".formatted(name));
      }
      later(() -> release(name, lock));
    }

    private void release(String name, Lock lock) {
      owners.remove(name, this); // This precedes the request, because the response may be delayed.
      if (random.nextInt(4) == 0) {
        var _ = lock.convert(LockMode.NL).thenAccept(_ -> reacquire(name, lock));
        return;
      }
      Optional<Bytes> zero =
          random.nextBoolean() ? Optional.of(ValueBlock.ZERO.content()) : Optional.empty();
      var released = zero.isPresent() ? lock.unlock(zero.get()) : lock.unlock();
      var _ =
          released.thenAccept(_ -> {
            wanted.remove(name);
            if (!ended) {
              later(this::next);
            }
          });
    }

    private void reacquire(String name, Lock lock) {
      if (!ended) {
        request(name, lock);
      }
    }

    @Override
    public String toString() {
      return node + " " + wanted.keySet();
    }
  }
}
