package io.mirrorctl.node.targets;

import com.google.common.collect.ImmutableList;
import com.google.common.collect.ImmutableSortedSet;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.ha.ScsiCommandForwarder;
import io.mirrorctl.ha.link.InterlinkCompatibilitySettings;
import io.mirrorctl.ha.link.InterlinkConnectionManager;
import io.mirrorctl.ha.link.InterlinkConnectionManager.InterlinkStatus;
import io.mirrorctl.ha.link.InterlinkConnectionManager.LinkView;
import io.mirrorctl.ha.link.InterlinkPeer;
import io.mirrorctl.ha.link.LinkConfig;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.scsi.LogicalUnitProperties;
import java.io.Closeable;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;
import java.util.stream.Stream;
import org.jspecify.annotations.Nullable;

/**
 * A head's end of the interlink, which is the connection between two heads. Over the interlink, the
 * master of a LUN receives and executes the commands that arrive at the other head. An instance
 * serves one incarnation of the node.
 *
 * <p>Threading: safe to call from any thread.
 */
public final class ScsiCommandForwardingEndpoint implements LinkView, Closeable {
  private static final System.Logger LOG =
      System.getLogger(ScsiCommandForwardingEndpoint.class.getName());

  private static final long RETRY_DELAY_NANOS = TimeUnit.SECONDS.toNanos(3);
  private static final Endpoint.Tcp NO_ADDRESS = new Endpoint.Tcp("", 0);

  /**
   * The node's interlink settings.
   *
   * @param config the configuration, or empty if the node has no interlink
   * @param ensemble the identity of the cluster
   */
  public record Setup(
      Optional<LinkConfig> config, UUID ensemble, Duration sessionTimeout, Duration ioMargin) {}

  private final Setup setup;
  private final String node;
  private final int group;
  private final long incarnation;
  private final Supplier<IscsiHeadsSnapshot> heads;
  private final ServedTargets served;
  private final ScsiCommandForwarder proxy;
  private final Env env;
  private volatile @Nullable InterlinkConnectionManager link;

  /** The status to report if the interlink could not be started. */
  private volatile Optional<InterlinkStatus> startFailure = Optional.empty();

  private long lastAttemptNanos;
  private boolean closed;

  /**
   * Creates this head's end of the interlink, but does not start it.
   *
   * @param group the tag of this head's portal group, which is the node's number
   * @param proxy forwards SCSI commands to the master of a LUN
   */
  ScsiCommandForwardingEndpoint(
      Setup setup,
      String node,
      int group,
      long incarnation,
      Supplier<IscsiHeadsSnapshot> heads,
      ServedTargets served,
      ScsiCommandForwarder proxy,
      Env env) {
    this.setup = setup;
    this.node = node;
    this.group = group;
    this.incarnation = incarnation;
    this.heads = heads;
    this.served = served;
    this.env = env;
    this.proxy = proxy;
  }

  boolean isConfigured() {
    return setup.config().isPresent();
  }

  /** Starts the interlink if the node is configured to have one. Must be called periodically. */
  synchronized void startIfNeeded() {
    long now = env.ticker().read();
    if (closed
        || !isConfigured()
        || link != null
        || (startFailure.isPresent() && now - lastAttemptNanos < RETRY_DELAY_NANOS)) {
      return;
    }
    lastAttemptNanos = now;
    try {
      link = InterlinkConnectionManager.start(setup.config().get(), this, proxy, env);
      startFailure = Optional.empty();
    } catch (IOException e) {
      if (startFailure.isEmpty()) {
        LOG.log(Level.ERROR, "the interlink of node {0} is unavailable: {1}", node, e.getMessage());
      }
      Optional<String> why = Optional.ofNullable(e.getMessage());
      startFailure = Optional.of(new InterlinkStatus(false, env.wallClock().instant(), why, 0));
    }
  }

  /** Returns the address at which the other head reaches this interlink. */
  Optional<String> address() {
    return Optional.ofNullable(link).map(now -> now.address().toString());
  }

  Optional<InterlinkStatus> status() {
    InterlinkConnectionManager now = link;
    return now == null ? startFailure : Optional.of(explainIfInReserve(now.status()));
  }

  /**
   * Adds an explanation to the status if this head is disconnected because the interlink already
   * connects two other heads. An interlink connects at most two heads.
   */
  private InterlinkStatus explainIfInReserve(InterlinkStatus status) {
    IscsiHeadsSnapshot now = heads.get();
    if (status.up() || !now.isOutsideLinkedPair(group)) {
      return status;
    }
    List<IscsiHeadsSnapshot.Head> linkedPair = now.linkedHeads();
    String why =
        "the interlink connects only two nodes, which are %s and %s; %s cannot use it as well"
            .formatted(linkedPair.get(0).entry().node(), linkedPair.get(1).entry().node(), node);
    return new InterlinkStatus(false, status.since(), Optional.of(why), status.connections());
  }

  @Override
  public InterlinkPeer self() {
    return new InterlinkPeer(group, node, incarnation, NO_ADDRESS);
  }

  /**
   * Returns this head's interlink peer, whether or not the connection is established. At most two
   * heads are connected.
   */
  @Override
  public Optional<InterlinkPeer> other() {
    IscsiHeadsSnapshot now = heads.get();
    return now.linkedHeads().stream()
        .map(IscsiHeadsSnapshot.Head::entry)
        .filter(entry -> now.isLinked(group) && entry.group() != group)
        .findFirst()
        .flatMap(ScsiCommandForwardingEndpoint::peer);
  }

  private static Optional<InterlinkPeer> peer(IscsiHeadRegistration entry) {
    try {
      return Endpoint.parse(entry.interlink().orElseThrow()) instanceof Endpoint.Tcp address
          ? Optional.of(
              new InterlinkPeer(entry.group(), entry.node(), entry.incarnation(), address))
          : Optional.empty();
    } catch (IllegalArgumentException e) {
      return Optional.empty();
    }
  }

  @Override
  public InterlinkCompatibilitySettings settings() {
    List<TargetRecord> targets =
        served.records().stream()
            .filter(record -> record.mode().equals(Optional.of(IscsiTargetMultipathMode.PROXY)))
            .toList();
    return new InterlinkCompatibilitySettings(
        setup.ensemble(),
        targets.stream()
            .map(TargetRecord::name)
            .collect(ImmutableSortedSet.toImmutableSortedSet(Comparator.naturalOrder())),
        IscsiTargetMultipathMode.PROXY.word(),
        "commands and data",
        setup.sessionTimeout(),
        setup.ioMargin(),
        targets.stream()
            .flatMap(target -> target.luns().stream().map(lun -> unit(target, lun)))
            .collect(ImmutableList.toImmutableList()),
        heads.get().all().values().stream()
            .filter(IscsiHeadsSnapshot.Head::isUp)
            .flatMap(head -> ports(head.entry()))
            .collect(ImmutableList.toImmutableList()));
  }

  private static Stream<InterlinkCompatibilitySettings.Port> ports(IscsiHeadRegistration head) {
    return head.portals().stream()
        .map(address -> new InterlinkCompatibilitySettings.Port(head.group(), address));
  }

  private InterlinkCompatibilitySettings.Unit unit(TargetRecord target, TargetRecord.Lun lun) {
    UUID array = lun.arrayUuid();
    LogicalUnitFactory.Unit unit = served.units().get(array);
    // Report the size only if all heads have the array, because a head without the array does not
    // know the size.
    boolean isKnown = unit != null && heads.get().allHeadsRun(array);
    LogicalUnitProperties properties = lun.properties();
    String flags =
        String.join(
            " ",
            properties.thin() ? "thin" : "thick",
            properties.removable() ? "removable" : "fixed",
            properties.readOnly() ? "read-only" : "writable");
    return new InterlinkCompatibilitySettings.Unit(
        target.name(),
        lun.number(),
        NaaIdentifier.of(array),
        isKnown ? unit.medium().sizeBytes() : 0,
        properties.blockSize(),
        properties.physicalBlockSize(),
        flags);
  }

  @Override
  public synchronized void close() throws IOException {
    closed = true;
    InterlinkConnectionManager now = link;
    link = null;
    if (now != null) {
      now.close();
    }
  }
}
