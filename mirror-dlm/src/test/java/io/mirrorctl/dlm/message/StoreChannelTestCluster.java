package io.mirrorctl.dlm.message;

import io.mirrorctl.dlm.lock.JoinOutcome;
import io.mirrorctl.dlm.lock.LockRecordInspector;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.LockspaceListener;
import io.mirrorctl.dlm.lock.LockspaceSettings;
import io.mirrorctl.dlm.lock.Standing;
import io.mirrorctl.dlm.simulation.SimulatedStoreClient;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeper;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Function;

/**
 * A test cluster whose nodes have lockspaces on a simulated store, with an omniscient membership.
 */
final class StoreChannelTestCluster extends ChannelTestCluster {
  private static final LockspaceSettings SETTINGS = new LockspaceSettings(32, Map.of());

  final SimulatedZooKeeper servers = new SimulatedZooKeeper(simulation);
  final Map<Integer, Member> members = new HashMap<>();
  private final Set<Long> view = new HashSet<>();
  private final Function<BroadcastChannelState, BroadcastLockProtocol> exchange;
  private long nextIncarnation = 1;

  StoreChannelTestCluster(long seed) {
    this(seed, PerReceiverAckExchange::new);
  }

  StoreChannelTestCluster(
      long seed, Function<BroadcastChannelState, BroadcastLockProtocol> exchange) {
    super(seed);
    this.exchange = exchange;
  }

  @Override
  BroadcastChannel open(Node node) {
    var member = new Member(node);
    members.put(node.slot, member);
    return member.open();
  }

  @Override
  String mode(int slot, String resource) {
    return servers
        .peek("/lockspaces/array/locks/" + resource)
        .map(StoreEntry::data)
        .map(stored -> LockRecordInspector.mode(stored, slot))
        .orElse("-");
  }

  @Override
  boolean isMember(int slot) {
    return view.contains(members.get(slot).incarnation);
  }

  @Override
  void died(Node node) {
    Duration lease =
        simulation.random().nextBoolean()
            ? Duration.ofSeconds(2)
            : Duration.ofNanos(simulation.random().nextLong(6_000_000));
    simulation.after(
        lease,
        () -> {
          if (view.remove(members.get(node.slot).incarnation)) {
            publishView();
          }
        });
  }

  private void publishView() {
    Set<Long> now = Set.copyOf(view);
    long next = nextIncarnation;
    members
        .values()
        .forEach(
            member -> member.node.process.loop().execute(() -> member.onViewChange(now, next)));
  }

  @Override
  void onChange(Runnable task) {
    servers.onCommit(done -> {
      if (done.ops().stream().anyMatch(op -> op.path().contains("/locks/"))) {
        task.run();
      }
    });
  }

  /** A node that is a member of the cluster and of the lockspace. */
  final class Member implements Standing, LockspaceListener {
    final Node node;
    final SimulatedStoreClient store;
    final long incarnation = nextIncarnation++;
    private final List<LockspaceListener> others = new ArrayList<>();
    Lockspace lockspace;
    private Set<Long> seen = Set.of();
    private long seenNext;

    private Member(Node node) {
      this.node = node;
      store = servers.connect(node.process, Duration.ofSeconds(10));
    }

    private String path() {
      return "/member-" + incarnation;
    }

    private BroadcastChannel open() {
      StoreChannelTestCluster.this.awaitResult(
          store.commit(
              List.of(new StoreOp.Create(path(), Bytes.EMPTY, StoreOp.Lifetime.EPHEMERAL))));
      view.add(incarnation);
      publishView();
      var joined =
          StoreChannelTestCluster.this.awaitResult(
              Lockspace.join(
                  new Lockspace.Node(store, node.process.loop(), node.process.env(), this),
                  "array",
                  SETTINGS,
                  this));
      lockspace = ((JoinOutcome.Joined) joined).lockspace();
      if (lockspace.slot() != node.slot) {
        throw new AssertionError("n%d got slot %d".formatted(node.slot, lockspace.slot()));
      }
      var locks = new LockspaceMessagingLocks(lockspace);
      var channel = new BroadcastChannel(locks, node.process.loop(), TIMEOUT, node, exchange);
      locks.open(channel.ownAck(), channel::onAckRequested);
      others.add(channel);
      return channel;
    }

    private void onViewChange(Set<Long> now, long next) {
      seen = now;
      seenNext = next;
      if (lockspace != null) {
        lockspace.nodesGone();
      }
    }

    @Override
    public int node() {
      return node.slot;
    }

    @Override
    public long incarnation() {
      return incarnation;
    }

    @Override
    public StoreOp.Check check() {
      return new StoreOp.Check(path(), 0);
    }

    @Override
    public Set<Long> view() {
      return seen;
    }

    @Override
    public long nextIncarnation() {
      return seenNext;
    }

    @Override
    public void membershipRevoked(String found) {}

    @Override
    public void prep(long generation) {
      others.forEach(other -> other.prep(generation));
    }

    @Override
    public void slot(int slot, int which, long generation) {
      others.forEach(other -> other.slot(slot, which, generation));
    }

    @Override
    public void done(long generation) {
      others.forEach(other -> other.done(generation));
    }

    @Override
    public void joined(int slot, int which, long generation) {
      others.forEach(other -> other.joined(slot, which, generation));
    }

    @Override
    public void left(int slot, int which, boolean needsTakeover, long generation) {
      others.forEach(other -> other.left(slot, which, needsTakeover, generation));
    }

    @Override
    public void halted(String reason) {
      node.terminated = true;
      others.forEach(other -> other.halted(reason));
      died(node);
    }
  }
}
