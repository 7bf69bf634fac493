package io.mirrorctl.node.daemon.iscsi;

import com.google.common.base.Joiner;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.ha.ForwardedCommandWait;
import io.mirrorctl.iscsi.IscsiServer.TargetTraffic;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.answer.TerminalTextEscaper;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.daemon.Insecure;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.TargetConfig;
import io.mirrorctl.node.daemon.arrays.ProtocolFrontEnd;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.daemon.events.NodeEventFactory;
import io.mirrorctl.node.daemon.nbd.LunNbdWriteGuard;
import io.mirrorctl.node.targets.ChapPolicy;
import io.mirrorctl.node.targets.ClusterTargetStore;
import io.mirrorctl.node.targets.NodeTargetManager;
import io.mirrorctl.node.targets.NodeTargetManager.LoginListener;
import io.mirrorctl.node.targets.TargetChangeRequest;
import io.mirrorctl.node.targets.TargetConfigApplier;
import io.mirrorctl.node.targets.TargetConfigSerializer;
import io.mirrorctl.node.targets.TargetRegistry;
import io.mirrorctl.node.targets.TargetStatus;
import io.mirrorctl.node.targets.WantedTarget;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.function.BooleanSupplier;
import org.jspecify.annotations.Nullable;

/**
 * The iSCSI front end, which manages the node's targets and their portals. In a cluster, it also
 * manages the node's role as a head (a node that serves the cluster's targets).
 *
 * <p>Threading: safe to call from any thread once the front end is serving.
 */
public final class IscsiFrontEnd implements ProtocolFrontEnd {
  private static final System.Logger LOG = System.getLogger(IscsiFrontEnd.class.getName());

  private final String name;
  private final TargetConfig config;
  private final Optional<ClusterMembership> membership;
  private final EventFeed events;
  private final Env env;

  /** The node's targets, or empty if the node has nowhere to store targets. */
  private final Optional<NodeTargetManager> targets;

  private final Optional<ClusterTargetWatcher> targetWatcher;
  private final Optional<IscsiPortals> portals;
  private final Optional<TargetConfigApplier> configApplier;
  private volatile @Nullable ClusterIscsiTargetService clusterService;

  public IscsiFrontEnd(
      NodeConfig node,
      RunningArrayRegistry arrays,
      LunNbdWriteGuard writeGuard,
      Optional<ClusterMembership> membership,
      Await.Task<List<String>> earlierNodes,
      EventFeed events,
      Env env) {
    this.name = node.name();
    this.config = node.targets();
    this.membership = membership;
    this.events = events;
    this.env = env;
    var luns =
        new NodeBackingArrayProvider(name, arrays, writeGuard, membership, node.writeCache(), env);
    var logins = new LoginEventReporter(events);
    this.targets =
        membership.isPresent()
            ? Optional.of(new NodeTargetManager(name, luns, logins, env))
            : config
                .directory()
                .map(directory -> new NodeTargetManager(name, directory, luns, logins, env));
    var chap = new ChapPolicy(node.insecure().contains(Insecure.ISCSI), earlierNodes);
    targets.ifPresent(all -> all.setChapPolicy(chap));
    this.targetWatcher =
        targets.filter(_ -> membership.isPresent()).map(all -> new ClusterTargetWatcher(all, env));
    this.portals =
        targets
            .filter(_ -> !config.portals().isEmpty())
            .map(all -> new IscsiPortals(config, node.allowedInitiators(), all, env));
    this.configApplier = targets.map(all -> new TargetConfigApplier(config.wanted(), all));
  }

  /** Reports refused logins and lost sessions as events. */
  private record LoginEventReporter(EventFeed events) implements LoginListener {
    @Override
    public void onLoginRefused(String initiator, String message) {
      warn(
          NodeEventFactory.loginRefused(
              events.now(),
              TerminalTextEscaper.escape(initiator),
              TerminalTextEscaper.escape(message)));
    }

    @Override
    public void onSessionLost(String initiator, String message) {
      warn(
          NodeEventFactory.sessionLost(
              events.now(),
              TerminalTextEscaper.escape(initiator),
              TerminalTextEscaper.escape(message)));
    }

    private void warn(NodeEvent event) {
      events.publish(event, LOG, Level.WARNING);
    }
  }

  /**
   * Validates the iSCSI settings of a configuration, with the same checks as at startup.
   *
   * @throws IOException if the settings would prevent a node from starting; the message gives the
   *     reason
   */
  public static void check(NodeConfig config) throws IOException {
    TargetConfig targets = config.targets();
    boolean usesIscsi = !targets.portals().isEmpty() || !targets.wanted().isEmpty();
    if (targets.interlink().isPresent()
        && (config.cluster().isEmpty() || targets.portals().isEmpty())) {
      throw new CommandException(
          ExitCode.USAGE,
          ("node %s cannot use --interlink: only nodes of a cluster that serve iSCSI"
                  + " use an interlink; add --cluster and --iscsi, or omit --interlink")
              .formatted(config.name()));
    }
    if (targets.interlink().isPresent()) {
      targets.interlink().get().check(config.name());
    }
    if (config.cluster().isPresent()) {
      if (usesIscsi && targets.portals().isEmpty()) {
        throw new CommandException(
            ExitCode.USAGE,
            ("node %s cannot create the targets of its configuration: in a cluster, only"
                    + " a node that serves iSCSI can create targets; add --iscsi, or remove the"
                    + " targets from the configuration")
                .formatted(config.name()));
      }
    } else if (usesIscsi && targets.directory().isEmpty()) {
      throw new CommandException(
          ExitCode.USAGE,
          "node %s cannot serve iSCSI: it has no directory for its targets"
              .formatted(config.name()));
    }
  }

  /**
   * Loads the targets to determine which arrays are LUNs, before NBD clients can write to any
   * array.
   */
  @Override
  public void load() throws IOException {
    if (membership.isPresent()) {
      targetWatcher.orElseThrow().start(membership.get().node());
    } else if (targets.isPresent()) {
      try {
        targets.get().load();
      } catch (IOException e) {
        if (portals.isPresent()) {
          throw e;
        }
        LOG.log(Level.WARNING, "cannot load the iSCSI targets: {0}", e.getMessage());
      }
    }
  }

  /**
   * Creates the configured targets on a standalone node. In a cluster, the targets are created by
   * the node that serves them (the head).
   */
  @Override
  public void configure() throws IOException {
    if (configApplier.isPresent() && membership.isEmpty()) {
      var _ = ConfiguredTargetCreator.create(configApplier.get(), events, env);
    }
  }

  /**
   * Starts accepting initiators, or stands by while another node serves the targets.
   *
   * @param cancelled see {@link ClusterIscsiTargetService#start}
   */
  @Override
  public void serve(BooleanSupplier cancelled) throws IOException {
    if (portals.isPresent() && membership.isPresent()) {
      var next =
          new ClusterIscsiTargetService(
              name,
              targets.orElseThrow(),
              portals.get(),
              configApplier.orElseThrow(),
              config.interlink(),
              events,
              env);
      clusterService = next;
      next.start(membership.get().node(), cancelled);
    } else if (portals.isPresent()) {
      portals.get().open(IscsiPortals.TargetKind.FAILOVER, targets.orElseThrow()::advertiseAt);
    }
  }

  /**
   * Returns the membership listeners in dependency order. The target watcher precedes the listener
   * for the arrays. If the arrays were notified first, NBD clients could write to an array that
   * became a LUN while this node was out of the cluster.
   */
  public List<ClusterMembership.MembershipListener> tenantsInOrder(
      ClusterMembership.MembershipListener arrays) {
    ClusterIscsiTargetService service = clusterService;
    return service == null
        ? List.of(targetWatcher.orElseThrow(), arrays)
        : List.of(targetWatcher.orElseThrow(), arrays, service);
  }

  /**
   * Returns the node's target manager, or throws an exception if the node has nowhere to store
   * targets.
   */
  public NodeTargetManager targets() throws ArrayException {
    return targets.orElseThrow(() ->
        ArrayException.failed(
            "node %s has no directory in which to store iSCSI targets; start it with mirrorctl node"
                .formatted(name)));
  }

  /**
   * Changes a target, and returns a description of the change. The description includes a warning
   * if the node's next start might undo the change.
   */
  public String change(TargetChangeRequest change) throws IOException, InterruptedException {
    String description = targets().operations().change(change);
    configApplier.orElseThrow().onTargetChanged(change);
    return config.wanted().stream().map(WantedTarget::name).anyMatch(change.target()::equals)
        ? description
            + "; the configuration file names this target, so the node's next start can undo this change: save it with mirrorctl config"
        : description;
  }

  /**
   * Returns the current targets as {@code targets} entries for a configuration file. A cluster node
   * without portals returns an empty list, because such a node refuses to start if its
   * configuration file lists targets.
   */
  public List<Map<String, Object>> configEntries() {
    if (configApplier.isEmpty() || (membership.isPresent() && portals.isEmpty())) {
      return List.of();
    }
    return configApplier.get().current().stream().map(TargetConfigSerializer::of).toList();
  }

  public List<TargetStatus> list() {
    return registry().map(TargetRegistry::list).orElse(List.of());
  }

  private Optional<TargetRegistry> registry() {
    return targets.map(NodeTargetManager::registry);
  }

  /** Returns how initiators use an array, or an empty result if the array is not a LUN. */
  public Optional<TargetRegistry.LunUsage> lunUsage(UUID array) throws IOException {
    return targets.isPresent() ? targets.get().registry().refreshedUsage(array) : Optional.empty();
  }

  /** Returns the mapping of an array, even if only other nodes serve its target. */
  public Optional<TargetRegistry.LunUsage> lunOnAnyNode(UUID array) {
    return registry().flatMap(all -> all.usageOnAnyNode(array));
  }

  /**
   * Returns the initiators that may log in to the target of an array's LUN, and whose latest
   * session with it has not ended with a logout.
   */
  public List<String> initiatorsWithoutLogout(UUID array) throws IOException {
    if (targets.isEmpty()) {
      return List.of();
    }
    return membership.isPresent()
        ? NodeTargetManager.initiatorsWithoutLogout(
            new ClusterTargetStore(membership.get().node().lockspaceContext()), array)
        : targets.get().initiatorsWithoutLogout(array);
  }

  /** Returns whether an initiator has begun to erase an array that this node serves as a LUN. */
  public boolean isSanitizing(UUID array) {
    return registry().filter(all -> all.isSanitizing(array)).isPresent();
  }

  @Override
  public int clientCount(RunningArray array) {
    return targets
        .flatMap(manager -> manager.registry().localUsage(array.uuid()))
        .map(use -> use.initiators().size())
        .orElse(0);
  }

  @Override
  public void checkUnused(RunningArray array) throws IOException {
    String arrayName = array.name();
    Optional<TargetRegistry.LunUsage> use =
        lunUsage(array.uuid())
            .filter(lun -> lun.lun().canBeServedFrom(arrayName, array.request().readOnly()));
    if (use.isPresent() && !use.get().initiators().isEmpty()) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "%s cannot be stopped: it is %s, and %s may be using it; log out of the target on that host, or remove the LUN with mirrorctl target unmap %s %d"
              .formatted(
                  arrayName,
                  use.get(),
                  String.join(", ", use.get().initiators()),
                  use.get().target(),
                  use.get().lun().number()));
    }
  }

  /** Notifies the targets that an array has been assembled or stopped. */
  @Override
  public void onArraysChanged() {
    targets.ifPresent(NodeTargetManager::onArraysChanged);
  }

  /** Returns what the commands that this head has forwarded to another head are waiting for. */
  public List<ForwardedCommandWait> forwardedCommands() {
    return registry().map(TargetRegistry::forwardedCommands).orElse(List.of());
  }

  public List<String> headsWithoutAddress() {
    return registry().map(TargetRegistry::headsWithoutAddress).orElse(List.of());
  }

  /** Returns the addresses of the portals; see {@link IscsiPortals#addresses}. */
  @Override
  public List<Endpoint> addresses() {
    return portals.map(IscsiPortals::addresses).orElse(List.of());
  }

  /** Returns the traffic counters by target; see {@link IscsiPortals#traffic}. */
  public Map<String, TargetTraffic> traffic() {
    return portals.map(IscsiPortals::traffic).orElse(Map.of());
  }

  /**
   * Returns the iSCSI part of the startup message, which a node prints when it is ready to serve.
   */
  @Override
  public String readyLineFields() {
    if (portals.isEmpty()) {
      return "";
    }
    String fields = " iscsi=" + Joiner.on(',').join(addresses());
    if (membership.isEmpty()) {
      return fields;
    }
    List<String> portalAddresses = registry().orElseThrow().portals();
    return fields
        + " iscsi-head="
        + registry().orElseThrow().head().orElse("")
        + (portalAddresses.isEmpty() ? "" : " iscsi-portals=" + String.join(",", portalAddresses));
  }

  /** Stops serving the targets, so that another node of the cluster can serve them. */
  @Override
  public void handOver() {
    ClusterIscsiTargetService service = clusterService;
    if (service != null) {
      service.close();
    }
  }

  /** Completes the commands in flight and disconnects the initiators. */
  @Override
  public void disconnectClients() throws IOException {
    try (var _ = portals.orElse(null)) {
      handOver();
    }
  }

  /** Releases the targets. Called after the arrays have stopped. */
  @Override
  public void close() throws IOException {
    if (targets.isPresent()) {
      targets.get().close();
    }
  }
}
