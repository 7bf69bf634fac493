package io.mirrorctl.node.targets;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.ha.IscsiHeadGroupMembership;
import io.mirrorctl.ha.RealMember;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.targets.NodeTargetManager.LoginListener;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Consumer;

/** A test node that serves targets together with other nodes. */
final class MultiHeadTestNode implements AutoCloseable {

  final RealMember member;
  final Arrays arrays = new Arrays();
  final ClusterTargetStore store;
  final ClusterTextRecordStore luns;
  final IscsiHeadGroupMembership headGroup;
  final NodeTargetManager targets;
  final MultiHeadTargetService multiHead;

  /** A hook that runs as soon as initiators can connect. */
  Runnable onPortalsOpen = () -> {};

  MultiHeadTestNode(EmbeddedZooKeeper server, int number) throws IOException {
    this(server, number, true);
  }

  MultiHeadTestNode(EmbeddedZooKeeper server, int number, boolean autoStart) throws IOException {
    member = new RealMember(server, "/targets-of-heads", number);
    Lockspace.Node node = member.node();
    store = new ClusterTargetStore(node);
    luns = new ClusterTextRecordStore(node, "luns");
    headGroup = IscsiHeadGroupMembership.join(node, member.membership(), Map.of());
    targets = new NodeTargetManager("n" + number, arrays, new NoOpLoginReport(), Env.system());
    multiHead =
        targets.joinMultiHead(
            headGroup,
            store,
            number,
            new NodeTargetManager.PortalControl() {
              @Override
              public void open(Consumer<List<Endpoint>> onListening) {
                onListening.accept(List.of(new Endpoint.Tcp("10.0.0." + number, 3260)));
                onPortalsOpen.run();
              }

              @Override
              public void close() {}
            },
            new ScsiCommandForwardingEndpoint.Setup(
                Optional.empty(), new UUID(5, 6), Duration.ofSeconds(15), Duration.ofSeconds(1)));
    if (autoStart) {
      multiHead.start();
    }
  }

  void create(String target) throws IOException {
    var _ =
        targets
            .operations()
            .change(
                new TargetChangeRequest.Create(
                    target, Optional.of(IscsiTargetMultipathMode.ACTIVE_ACTIVE)));
  }

  void map(String target, String array) throws IOException {
    var _ = targets.operations().change(new TargetChangeRequest.Map(target, array));
  }

  void follow() {
    try {
      targets.reloadFromCluster(store);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  TargetRecord record(String target) {
    return multiHead.served().find(target).orElseThrow().record();
  }

  @Override
  public void close() {
    multiHead.stopFollowing();
    member.close();
  }

  /** A fake in which every array exists. */
  static final class Arrays implements BackingArrayProvider {
    /** The names of the arrays that LUNs are using. */
    final List<String> used = new CopyOnWriteArrayList<>();

    private final FakeLunLabels labels = new FakeLunLabels("cluster c");

    /** The number of further lookups that find an array not yet running. */
    final AtomicInteger offlineLookups = new AtomicInteger();

    @Override
    public ArrayProperties find(String array) {
      return new ArrayProperties(
          new UUID(1, array.hashCode()), 512, 4096, true, false, true, List.of(), false, false);
    }

    @Override
    public BlockDevice openMedium(
        TargetRecord.Lun lun, boolean ordered, Optional<Admission> admission) {
      String name = lun.array();
      used.add(name);
      return new ForwardingDevice(new SimDisk(name, 1 << 20)) {
        @Override
        public long sizeBytes() {
          return offlineLookups.getAndUpdate(left -> Math.max(0, left - 1)) > 0
              ? 0
              : super.sizeBytes();
        }

        @Override
        public void close() {
          used.remove(name);
        }
      };
    }

    @Override
    public LunLabelStore labels() {
      return labels;
    }

    @Override
    public void claim(UUID array) {}

    @Override
    public void claimEverywhere(UUID array) {}

    @Override
    public List<String> claimForRemoteLun(UUID array) {
      return List.of();
    }

    @Override
    public void setAtomicWrites(UUID array, boolean keeps, boolean force) {}

    @Override
    public void release(UUID array) {}
  }

  private static final class NoOpLoginReport implements LoginListener {
    @Override
    public void onLoginRefused(String initiator, String message) {}

    @Override
    public void onSessionLost(String initiator, String message) {}
  }
}
