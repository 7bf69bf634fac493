package io.mirrorctl.dlm.message;

import io.mirrorctl.cluster.ArrayMessageHandlers;
import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.core.array.PeerResyncWindows;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.core.schedule.DeterministicScheduler;
import io.mirrorctl.dlm.lock.LockRecords;
import java.lang.reflect.Proxy;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.List;
import java.util.Queue;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;

/**
 * A node of a {@link SteppedCluster}, which uses the production channel, message handler and list
 * of windows.
 */
final class SteppedNode implements ChannelListener, Loop {
  static final SectorRange WINDOW = new SectorRange(0, 128);

  final int slot;
  final SteppedLocks locks;
  final BroadcastChannel channel;
  final PeerResyncWindows windows = new PeerResyncWindows();
  final Set<Integer> members = new TreeSet<>();
  final List<Envelope> applied = new ArrayList<>();
  final ArrayMessageHandlers inbox;
  private final Queue<Runnable> tasks = new ArrayDeque<>();

  boolean dead;

  /** Whether the node is alive, or has died and may still have I/O in flight. */
  boolean hasLease = true;

  boolean writes;
  boolean copies;

  /** The reason why the node halted. No node should ever have to halt. */
  String halted = "";

  SteppedNode(
      int slot,
      LockRecords records,
      DeterministicScheduler threads,
      Function<BroadcastChannelState, BroadcastLockProtocol> exchange) {
    this.slot = slot;
    locks = new SteppedLocks(records, slot, members);
    channel = new BroadcastChannel(locks, this, Duration.ofSeconds(1), this, exchange);
    locks.listen(channel);
    inbox = new ArrayMessageHandlers(array(), threads);
  }

  /** Messages about windows need only one of the operations that an array offers. */
  @SuppressWarnings("unchecked")
  private ArrayControl array() {
    return (ArrayControl)
        Proxy.newProxyInstance(
            ArrayControl.class.getClassLoader(),
            new Class<?>[] {ArrayControl.class},
            (_, method, arguments) -> {
              if (method.getName().equals("suspend")) {
                windows.suspend((int) arguments[0], (List<SectorRange>) arguments[1]);
              }
              return null;
            });
  }

  /** Ends the lease, after which none of the node's I/O is in flight. */
  void endLease() {
    hasLease = false;
    writes = false;
    copies = false;
  }

  /** Runs the deferred tasks. */
  boolean runTasks() {
    boolean any = !tasks.isEmpty();
    while (!tasks.isEmpty()) {
      tasks.remove().run();
    }
    return any;
  }

  @Override
  public CompletableFuture<Answer> receive(Envelope envelope) {
    return inbox
        .receive(envelope)
        .thenApply(answer -> {
          applied.add(envelope);
          locks.recordNotification("applied");
          return answer;
        });
  }

  @Override
  public void eject(int silent, String reason) {
    halted = "slot %d is ejected: %s".formatted(silent, reason);
  }

  @Override
  public void halt(String reason) {
    halted = reason;
  }

  // The loop is the test's thread, on which time does not advance.

  @Override
  public void execute(Runnable task) {
    tasks.add(task);
  }

  @Override
  public Timer after(Duration delay, Runnable task) {
    return () -> {};
  }

  @Override
  public boolean isCurrent() {
    return !Thread.currentThread().isVirtual();
  }

  @Override
  public void close() {}
}
