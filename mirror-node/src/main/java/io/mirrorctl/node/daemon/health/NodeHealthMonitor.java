package io.mirrorctl.node.daemon.health;

import io.mirrorctl.cluster.reconcile.ArrayReconciler;
import io.mirrorctl.cluster.reconcile.ArrayState;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.nbd.failover.FailoverView;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.cluster.ClusterConfig;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.cluster.ClusterSnapshot;
import io.mirrorctl.node.cluster.OfflineNode;
import io.mirrorctl.node.daemon.AlertView;
import io.mirrorctl.node.daemon.ClusterVersions;
import io.mirrorctl.node.daemon.FileSystemUsage;
import io.mirrorctl.node.daemon.Health;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.OutsideClient;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.RunningVersion;
import io.mirrorctl.node.daemon.ShortDiskNames;
import io.mirrorctl.node.daemon.WantedArray;
import io.mirrorctl.node.daemon.arrays.ArrayAccount;
import io.mirrorctl.node.daemon.arrays.ArrayObservation;
import io.mirrorctl.node.daemon.arrays.NotRunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.daemon.inventory.ShortDiskNameReader;
import io.mirrorctl.node.daemon.iscsi.IscsiFrontEnd;
import io.mirrorctl.node.daemon.versions.EnsembleVersions;
import io.mirrorctl.node.daemon.versions.HostServices;
import io.mirrorctl.node.daemon.volumes.NodeVolumes;
import io.mirrorctl.node.targets.TargetRegistry;
import java.io.IOException;
import java.time.Duration;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Future;
import java.util.function.BooleanSupplier;
import java.util.function.Predicate;
import java.util.function.Supplier;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * Computes the list of a node's problems. All status displays use this list.
 *
 * <p>Each query reads the state of the arrays from memory, so the effect of a command is visible
 * immediately. Checks that need a disk, a file system or ZooKeeper run in the background, in an
 * {@link AsyncProbeResultCache}.
 *
 * <p>Threading: any thread.
 */
public final class NodeHealthMonitor implements AutoCloseable {
  /**
   * The time after which planned work, such as a reboot, raises an alarm if it has not finished.
   */
  public static final Duration PLANNED_WORK_LIMIT = Duration.ofMinutes(15);

  private static final Duration INTERVAL = Duration.ofSeconds(1);

  /**
   * The maximum time that a health query waits for another thread to supply a snapshot of in-memory
   * state.
   */
  private static final Duration SNAPSHOT_TIMEOUT = Duration.ofMillis(100);

  /** The maximum time that the node's start waits for the first snapshots. */
  private static final Duration FIRST_SNAPSHOT_TIMEOUT = Duration.ofSeconds(10);

  /** How long a node tells monitors that it has just started. They query it once a second. */
  private static final Duration JUST_STARTED = Duration.ofSeconds(10);

  private final String name;
  private final List<String> configuredArrays;
  private final RunningArrayRegistry arrays;
  private final ArrayHolderMonitor holders;
  private final Env env;
  private final HealthProblemTracker tracker;
  private final Optional<ClusterHealthExchange> exchange;
  private final Map<RunningArray, ArrayHealthChecker> arrayCheckers = new ConcurrentHashMap<>();
  private final AsyncProbeResultCache<Optional<ClusterSnapshot>> cluster;
  private final AsyncProbeResultCache<IscsiHealthCheck> targets;
  private final AsyncProbeResultCache<HostResourceStatus> resources;
  private final AsyncProbeResultCache<List<HealthFinding>> ensemble;
  private final AsyncProbeResultCache<ClusterHealthExchange.PeerReports> peerReports;
  private final AsyncProbeResultCache<List<HealthFinding>> attachments;
  private final AsyncProbeResultCache<ShortDiskNames> diskNames;
  private final AsyncProbeResultCache<PoolOverview> pools;
  private final VersionMonitor versions;
  private final Map<RunningArray, FailoverHealthCheck> failoverChecks = new ConcurrentHashMap<>();
  private final FileSystemMonitor fileSystems;
  private volatile Supplier<NodeVolumes.Report> poolQuery = () -> NodeVolumes.Report.EMPTY;
  private volatile Await.Task<List<Problem>> attachmentQuery = List::of;
  private volatile Await.Task<List<FileSystemUsage>> fileSystemQuery = List::of;
  private volatile Supplier<List<OutsideClient>> outdatedClients = List::of;
  private volatile BooleanSupplier knowsItsArrays = () -> true;
  private volatile long startedMillis;

  /** The result of the latest check cycle, which the exchange publishes. */
  private volatile Optional<ClusterHealthExchange.NodeReport> checked = Optional.empty();

  private volatile Future<?> timer = CompletableFuture.completedFuture(null);

  /**
   * The problem that is reported before {@link #start} and after {@link #close}. It bypasses the
   * tracker, because an ordinary start or stop must not raise an event.
   */
  private volatile Optional<Problem> transition;

  /** Creates the monitor. Call this before the node assembles any array. */
  public NodeHealthMonitor(
      NodeConfig config,
      Optional<ClusterMembership> membership,
      RunningArrayRegistry arrays,
      IscsiFrontEnd iscsi,
      ShortDiskNameReader diskNameReader,
      ArrayHolderMonitor holders,
      Supplier<Map<String, List<Endpoint>>> nodeAddresses,
      EventFeed events,
      Env env) {
    this.name = config.name();
    this.arrays = arrays;
    this.holders = holders;
    this.env = env;
    this.fileSystems = new FileSystemMonitor(env::millis);
    this.configuredArrays =
        Stream.concat(
                config.arrays().stream().map(NodeRequest.Assemble::array),
                config.scan().arrays().stream().map(WantedArray::name))
            .toList();
    this.transition = transitionProblem("is starting and does not serve its arrays yet");
    this.tracker = new HealthProblemTracker(name, events::publish, env);
    this.cluster =
        new AsyncProbeResultCache<>(
            "the cluster membership",
            Optional.empty(),
            Duration.ZERO,
            () ->
                membership.isPresent()
                    ? Optional.of(
                        ClusterHealthCheck.withDepartingPeers(
                            membership.get().snapshot(), cluster()))
                    : Optional.empty(),
            env);
    this.targets =
        new AsyncProbeResultCache<>(
            "the iSCSI targets",
            IscsiHealthCheck.NONE,
            Duration.ZERO,
            () -> IscsiHealthCheck.of(iscsi),
            env);
    this.resources =
        new AsyncProbeResultCache<>(
            "free space and certificates",
            HostResourceStatus.UNKNOWN,
            HostResourceStatus.INTERVAL,
            () -> HostResourceStatus.measure(config),
            env);
    this.attachments =
        new AsyncProbeResultCache<>(
            "the attachments", List.of(), Duration.ZERO, this::checkAttachments, env);
    this.pools =
        new AsyncProbeResultCache<>(
            "the pools", PoolOverview.NONE, Duration.ZERO, this::uncachedPools, env);
    this.diskNames =
        new AsyncProbeResultCache<>(
            "the names of the disks",
            ShortDiskNames.NONE,
            Duration.ZERO,
            diskNameReader::read,
            env);
    Optional<ZooKeeperOptions> severalServers =
        config
            .cluster()
            .flatMap(ClusterConfig::servers)
            .filter(options -> options.connectString().contains(","));
    Optional<EnsembleVersions> ensembleVersions =
        severalServers.map(options -> new EnsembleVersions(options, nodeAddresses, env));
    this.versions =
        new VersionMonitor(
            name,
            HostServices.ofThisProgram(),
            ensembleVersions,
            this::reportOf,
            this::cluster,
            env);
    Optional<ZooKeeperHealthCheck> servers =
        membership.flatMap(member ->
            ensembleVersions.map(
                hosts -> new ZooKeeperHealthCheck(member::probeZooKeeper, hosts::hostOf, env)));
    this.ensemble =
        new AsyncProbeResultCache<>(
            "the ZooKeeper servers",
            List.of(),
            HostResourceStatus.INTERVAL,
            () -> servers.isPresent() ? servers.get().findProblems() : List.of(),
            env);
    this.exchange = membership.map(ClusterHealthExchange::new);
    this.peerReports =
        new AsyncProbeResultCache<>(
            "the other nodes",
            ClusterHealthExchange.PeerReports.NONE,
            Duration.ZERO,
            this::exchangeReports,
            env);
    arrays.addStartListener(array -> array.mirror().listen(checkerFor(array)::onEvent));
  }

  /**
   * Starts to log problems and to share them with the other nodes. Call this once the node is
   * serving. Until then, the node is reported as not ready.
   *
   * @param knowsItsArrays returns whether the node has read its remembered arrays
   */
  public void start(BooleanSupplier knowsItsArrays) {
    this.knowsItsArrays = knowsItsArrays;
    refreshSnapshots(FIRST_SNAPSHOT_TIMEOUT);
    startedMillis = env.millis();
    transition = Optional.empty();
    var cycle =
        new AsyncProbeResultCache<Boolean>(
            "the health of the node", true, Duration.ZERO, this::runCheckCycle, env);
    cycle.refresh();
    timer = env.repeat("check the health of the node", INTERVAL, cycle::refresh);
  }

  /**
   * Sets the query that finds problems with this host's attached devices. The query runs once a
   * second.
   */
  public void watchAttachments(Await.Task<List<Problem>> query) {
    attachmentQuery = query;
  }

  /** Sets the query for the file systems on this host's attached devices. It runs once a second. */
  public void watchFileSystems(Await.Task<List<FileSystemUsage>> query) {
    fileSystemQuery = query;
  }

  /** Returns the most recently known usage of the file systems, including those on other hosts. */
  public List<FileSystemUsage> fileSystems() {
    return peerReports.latest().fileSystemsWith(fileSystems.current(), sharedArrays());
  }

  /** Returns the name of the node that reports one of the {@link #fileSystems}. */
  public String nodeOf(FileSystemUsage usage) {
    Predicate<FileSystemUsage> same =
        one -> one.array().equals(usage.array()) && one.host().equals(usage.host());
    return fileSystems.current().stream().anyMatch(same)
        ? name
        : peerReports.latest().reports().values().stream()
            .filter(report -> report.fileSystems().stream().anyMatch(same))
            .flatMap(report -> report.services().stream())
            .map(RunningVersion::host)
            .findFirst()
            .orElse(usage.host());
  }

  /**
   * Sets the query that describes the pools and volumes. It runs for every health query, so it must
   * not wait for a disk or for ZooKeeper.
   */
  public void watchPools(Supplier<NodeVolumes.Report> query) {
    poolQuery = query;
  }

  /** Sets the query for the outside clients that need new files. It must not block. */
  public void watchClients(Supplier<List<OutsideClient>> outdated) {
    outdatedClients = outdated;
  }

  /** Returns the most recently known builds of the cluster's services. */
  public ClusterVersions versions() {
    return versions.current();
  }

  /** Returns the pools and volumes. */
  public PoolOverview pools() {
    return pools.freshOrLatest();
  }

  /** Returns the most recently known pools and volumes, without waiting. */
  public PoolOverview latestPools() {
    return pools.latest();
  }

  /** Returns the pools and volumes as the node knows them now, without a time limit. */
  public PoolOverview uncachedPools() throws IOException {
    return PoolOverviewBuilder.build(poolQuery.get());
  }

  private List<HealthFinding> checkAttachments() throws IOException {
    // The host may also attach the arrays of unrelated nodes.
    List<String> known =
        Stream.concat(
                arrays.all().stream().map(RunningArray::name),
                arrays.notRunningArrays().stream().map(NotRunningArray::array))
            .toList();
    fileSystems.update(
        fileSystemQuery.run().stream().filter(one -> known.contains(one.array())).toList());
    // What a demotion has stopped is restored by the promotion.
    List<String> demoted =
        arrays.all().stream()
            .filter(one -> one.mirror().incomplete().isDemoted())
            .map(RunningArray::name)
            .toList();
    return attachmentQuery.run().stream()
        .filter(problem ->
            !(ProblemCode.ROLLBACK_DETACHED.matches(problem) && demoted.contains(problem.array())))
        .map(problem -> {
          HealthFinding finding =
              new HealthFinding(
                      ProblemCode.of(problem).orElseThrow(),
                      problem.array(),
                      problem.subject(),
                      problem.headline())
                  .detail(String.join(" ", problem.details()))
                  .advice(problem.advice())
                  .age(env.wallClock().millis() - problem.since().toEpochMilli());
          problem.command().ifPresent(command -> finding.command(command.replace("%", "%%")));
          problem.host().ifPresent(finding::host);
          return finding;
        })
        .toList();
  }

  private ClusterHealthExchange.PeerReports exchangeReports() throws IOException {
    if (exchange.isEmpty() || hasLeftCluster()) {
      return ClusterHealthExchange.PeerReports.NONE;
    }
    List<ArrayAccount> accounts =
        arrays.all().stream().filter(RunningArray::isShared).map(RunningArray::account).toList();
    ClusterHealthExchange.NodeReport own =
        checked
            .orElseGet(this::ownReport)
            .withHost(versions.ownServices(), fileSystems.published())
            .withArrays(accounts.stream().flatMap(one -> one.observe(name).stream()).toList());
    ClusterHealthExchange.PeerReports peers = exchange.get().exchange(own);
    List<ArrayObservation> observed =
        peers.reports().values().stream().flatMap(report -> report.arrays().stream()).toList();
    accounts.forEach(account -> account.update(observed));
    return peers;
  }

  /** Returns whether the node will get no more reports, so that the last ones would never end. */
  private boolean hasLeftCluster() {
    return cluster().flatMap(ClusterSnapshot::out).filter(out -> !out.rejoining()).isPresent();
  }

  private boolean runCheckCycle() {
    Stream.of(resources, ensemble, attachments, diskNames).forEach(AsyncProbeResultCache::refresh);
    versions.refresh();
    refreshSnapshots(SNAPSHOT_TIMEOUT);
    checked = Optional.of(ownReport());
    peerReports.refresh();
    tracker.flushAnnouncements();
    return true;
  }

  /** Returns the problems of the whole cluster, without waiting for a disk or for ZooKeeper. */
  public Health current() {
    // Read this first, so that findings from before the end of the start never count as complete.
    Optional<Problem> notReady = transition;
    refreshSnapshots(SNAPSHOT_TIMEOUT);
    ClusterHealthExchange.PeerReports reports = peerReports.latest();
    List<String> stale =
        clusterCheck()
            .map(check -> check.stalenessNotes(reports.reports().keySet()))
            .orElse(List.of());
    List<Problem> problems =
        ProblemMerger.merge(ownReport(), reports.reports().values(), stale.isEmpty());
    return new Health(name, Stream.concat(notReady.stream(), problems.stream()).toList(), stale);
  }

  /**
   * Returns what a monitor needs in order to send alerts.
   *
   * @param record supplies the incident record; it is not called while ZooKeeper is known to be
   *     unreachable, because it would block
   */
  public AlertView alertView(Supplier<Optional<String>> record) {
    boolean isServing = transition.isEmpty();
    refreshSnapshots(SNAPSHOT_TIMEOUT);
    ClusterHealthExchange.PeerReports peers = peerReports.latest();
    ClusterHealthExchange.NodeReport own = ownReport();
    List<ClusterHealthExchange.NodeReport> reports =
        Stream.concat(Stream.of(own), peers.reports().values().stream()).toList();
    Optional<ClusterHealthCheck> check = clusterCheck();
    Instant now = env.wallClock().instant();
    long rebootStart = now.toEpochMilli() - PLANNED_WORK_LIMIT.toMillis();
    boolean settled =
        isServing
            && !AlertFindings.hasPlannedWork(reports, now)
            && check.stream()
                .allMatch(one -> one.stalenessNotes(peers.reports().keySet()).isEmpty())
            && peers.away().stream()
                .noneMatch(node -> !node.lost() && node.sinceMillis() > rebootStart);
    return new AlertView(
        name,
        own.shared(),
        AlertFindings.of(reports, now),
        settled,
        !isServing || env.millis() - startedMillis < JUST_STARTED.toMillis(),
        check.stream().allMatch(ClusterHealthCheck::isConnected) ? record.get() : Optional.empty(),
        diskNames().members());
  }

  private void refreshSnapshots(Duration timeout) {
    try {
      for (Future<?> snapshot : List.of(cluster.refresh(), targets.refresh(), pools.refresh())) {
        boolean _ = Await.completesWithin(snapshot, timeout);
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  private Optional<Problem> transitionProblem(String state) {
    Instant now = env.wallClock().instant().truncatedTo(ChronoUnit.SECONDS);
    return Optional.of(notReadyFinding(state).toProblem(name, now, false));
  }

  private HealthFinding notReadyFinding(String state) {
    return new HealthFinding(
        ProblemCode.NODE_NOT_READY, "", name, "Node %s %s".formatted(name, state));
  }

  /** Returns the latest health report of another node's incarnation. */
  Optional<ClusterHealthExchange.NodeReport> reportOf(long incarnation) {
    return Optional.ofNullable(peerReports.latest().reports().get(incarnation));
  }

  /** Returns the most recently known list of the cluster's offline nodes. */
  public List<OfflineNode> offlineNodes() {
    return peerReports.latest().away();
  }

  /** Returns the source of the reports about attached hosts. */
  public ArrayHolderMonitor holders() {
    return holders;
  }

  /** Returns the most recently known short names of the cluster's disks. */
  public ShortDiskNames diskNames() {
    return diskNames.latest().withMembersOf(pools.latest());
  }

  /** Returns the latest snapshot of this node's cluster membership. */
  public Optional<ClusterSnapshot> cluster() {
    return cluster.latest();
  }

  /** Returns the latest snapshot of the paths to multi-head iSCSI targets. */
  public List<TargetRegistry.HeadPath> iscsiPaths() {
    return targets.latest().paths();
  }

  /**
   * Returns the state to report for an array that is still listed as running but cannot serve
   * clients. The node normally takes an unusable array offline within moments, but takes longer if
   * a disk hangs.
   */
  public Optional<String> outageState(RunningArray array, Health health) {
    Instant cutoff =
        env.wallClock().instant().minusMillis(ArrayHealthChecker.STALL_THRESHOLD_MILLIS);
    for (Problem problem : health.local().problems()) {
      boolean affected = problem.array().equals(array.name());
      boolean lasting = problem.since().isBefore(cutoff);
      if (affected && ProblemCode.ARRAY_OVERRULED.matches(problem)) {
        return Optional.of("failed");
      } else if (lasting
          && array.shared().isPresent()
          && ProblemCode.NODE_HALTED.matches(problem)) {
        return Optional.of(NotRunningArray.Cause.HALTED.state());
      } else if (lasting && affected && ProblemCode.PATH_LOST.matches(problem)) {
        return Optional.of(NotRunningArray.Cause.PATH_LOST.state());
      } else if (array.isStoppedOrLost()
          && affected
          && ProblemCode.ARRAY_WAITING.matches(problem)) {
        return Optional.of(NotRunningArray.Cause.RESTARTING.state());
      }
    }
    return Optional.empty();
  }

  private ClusterHealthExchange.NodeReport ownReport() {
    return new ClusterHealthExchange.NodeReport(
        sharedArrays(),
        configuredArrays,
        startingArrays(),
        tracker.update(this::collectFindings),
        missingCopies());
  }

  private Map<String, Integer> missingCopies() {
    Map<String, Integer> missing = new TreeMap<>();
    for (RunningArray array : arrays.all()) {
      ArrayStatus status = array.status();
      long inSync =
          status.members().stream()
              .filter(one -> one.state() instanceof MemberState.InSync)
              .count();
      if (status.raidDisks() - inSync > 1) {
        missing.put(array.name(), status.raidDisks() - (int) inSync);
      }
    }
    return missing;
  }

  private List<String> startingArrays() {
    return arrays.table().stream()
        .filter(entry ->
            entry.state() instanceof ArrayState.Waiting && entry.state().failure().isEmpty())
        .map(ArrayReconciler.Entry::name)
        .toList();
  }

  private List<String> sharedArrays() {
    return arrays.all().stream()
        .filter(array -> array.shared().isPresent())
        .map(RunningArray::name)
        .toList();
  }

  private Optional<ClusterHealthCheck> clusterCheck() {
    boolean hasSharedArrays = !sharedArrays().isEmpty() || arrays.hasOfflineSharedArray();
    return cluster
        .latest()
        .map(snapshot -> new ClusterHealthCheck(name, snapshot, offlineNodes(), hasSharedArrays));
  }

  private List<HealthFinding> failoverProblems(RunningArray array, FailoverView view) {
    var nodes =
        FailoverHealthCheck.Nodes.of(
            name, cluster().map(ClusterSnapshot::peers).orElse(List.of()), offlineNodes());
    List<HealthFinding> found =
        failoverChecks
            .computeIfAbsent(array, _ -> new FailoverHealthCheck())
            .findProblems(array.name(), view, nodes, env.millis());
    List<String> hosts =
        nodes.lost().stream().filter(node -> view.record().resolve(node).isPresent()).toList();
    found.stream()
        .filter(finding -> finding.key().code() == ProblemCode.FAILOVER_NO_STANDBY)
        .forEach(finding -> finding.awaits(hosts));
    return found;
  }

  /**
   * Queries the volumes between two reads of the flag. A report from before or after a rollback
   * would make it look interrupted.
   */
  private Optional<HealthFinding> rollbackProblem(RunningArray array) {
    return Optional.of(RollbackHealthCheck.of(array.name(), array.uuid(), poolQuery.get()))
        .filter(_ -> array.mirror().incomplete().isSet());
  }

  private ArrayHealthChecker checkerFor(RunningArray array) {
    return arrayCheckers.computeIfAbsent(
        array,
        _ -> new ArrayHealthChecker(array, new MemberDiskHealthCheck(array, arrays::disk, env)));
  }

  private List<HealthFinding> collectFindings() {
    List<HealthFinding> found = new ArrayList<>(ensemble.latest());
    found.addAll(attachments.latest());
    outdatedClients.get().stream()
        .map(NodeHealthMonitor::outdatedClientFinding)
        .forEach(found::add);
    found.addAll(fileSystems.findProblems(this::volumeBytes));
    if (!knowsItsArrays.getAsBoolean()) {
      found.add(
          notReadyFinding("has not been able to read which arrays it must start")
              .advice("Check ZooKeeper and the node's state directory. The node keeps trying."));
    }
    Optional<ClusterHealthCheck> membership = clusterCheck();
    membership.ifPresent(check -> check.findProblems(env.wallClock().millis(), found::add));
    boolean halted = membership.flatMap(check -> check.cluster().out()).isPresent();
    List<DiskSpaceAndCertExpiryCheck.Source> hosts = new ArrayList<>();
    hosts.add(new DiskSpaceAndCertExpiryCheck.Source("", name, "node " + name, resources.latest()));
    failoverChecks.keySet().removeIf(RunningArray::isStoppedOrLost);
    arrayCheckers.keySet().removeIf(RunningArray::isStoppedOrLost);
    for (RunningArray array : arrays.all()) {
      if (!membership.stream().allMatch(ClusterHealthCheck::isConnected)) {
        array.account().update(List.of()); // The other nodes' progress would stand still.
      }
      if (!halted || array.shared().isEmpty()) {
        ArrayHealthChecker check = checkerFor(array);
        check.findProblems(
            membership.flatMap(ClusterHealthCheck::ioDelayReason), pools.latest(), found::add);
        check.members().resources().forEach(hosts::add);
        if (array.mirror().incomplete().isSet()) {
          // Failover waits for the rollback, so the remedies of its own problems would not help.
          rollbackProblem(array).ifPresent(found::add);
        } else if (!array.mirror().incomplete().isDemoted()) {
          holders.failoverOf(array).ifPresent(view -> found.addAll(failoverProblems(array, view)));
        }
      }
    }
    arrays.notRunningArrays().stream()
        .filter(array -> !halted || array.cause() != NotRunningArray.Cause.HALTED)
        .map(this::notRunningFinding)
        .forEach(found::add);
    if (!halted) {
      targets.latest().findProblems(name, offlineNodes(), found::add);
      exchange.flatMap(one -> UpgradeHealthCheck.findProblem(one.turn())).ifPresent(found::add);
      exchange.ifPresent(one -> found.addAll(KeyHealthCheck.findProblems(one.keys())));
    }
    DiskSpaceAndCertExpiryCheck.findProblems(hosts, env.wallClock().instant(), found::add);
    Stream.of(cluster, targets, resources, attachments, pools)
        .forEach(probe -> probe.overdue().ifPresent(found::add));
    if (membership.isPresent()) {
      found.stream().filter(this::needsThisHost).forEach(finding -> finding.defaultHost(name));
    }
    ShortDiskNames names = diskNames();
    Set<String> rebooting =
        offlineNodes().stream()
            .filter(node -> !node.lost())
            .map(OfflineNode::name)
            .collect(Collectors.toSet());
    List<String> dead =
        found.stream()
            .map(HealthFinding::key)
            .filter(key -> ProblemGroup.NODE_LOSS.contains(key.code()))
            .map(HealthFinding.Key::subject)
            .toList();
    List<HealthFinding> all =
        new PoolHealthCheck(halted ? PoolOverview.NONE : pools.latest(), rebooting).apply(found);
    all.forEach(finding -> finding.attribute(dead, names));
    return all.stream().map(finding -> finding.withShortNames(names)).toList();
  }

  /** Returns whether the command of a finding would not work on the cluster's other hosts. */
  private boolean needsThisHost(HealthFinding finding) {
    return ProblemMerger.hasLocalRemedy(finding.key().code())
        || arrays.state(finding.key().array()).running().filter(one -> !one.isShared()).isPresent();
  }

  private Optional<Long> volumeBytes(String volume) {
    return arrays
        .state(volume)
        .running()
        .filter(RunningArray::isVolume)
        .map(array -> array.status().sizeSectors() * SectorRange.SECTOR_BYTES);
  }

  private static HealthFinding outdatedClientFinding(OutsideClient outdated) {
    String client = outdated.name();
    if (OutsideClient.replicatedBy(client).isPresent()) {
      return ReplicaHealthCheck.outdatedGrant(client, outdated.volumes().getFirst());
    }
    return new HealthFinding(
            ProblemCode.CLIENT_OUTDATED,
            "",
            client,
            "The files of client %s do not trust the cluster's new key".formatted(client))
        .detail("The client cannot connect to a node that presents a certificate of that key.")
        .advice("Create new files, and move them to the client.")
        .command("mirrorctl client renew %s", client);
  }

  private HealthFinding notRunningFinding(NotRunningArray array) {
    HealthFinding finding =
        new HealthFinding(
                array.cause() == NotRunningArray.Cause.PATH_LOST
                    ? ProblemCode.PATH_LOST
                    : ProblemCode.ARRAY_WAITING,
                array.array(),
                array.array(),
                "%s is not running on node %s".formatted(array.array(), name))
            .cause(array.reason())
            .planned(array.cause() == NotRunningArray.Cause.STARTING)
            .age(array.millis().orElse(0));
    return array.cause() == NotRunningArray.Cause.RESTARTING
        ? finding.automatic(ArrayHealthChecker.RESTART_REMEDY).planned(true)
        : finding;
  }

  @Override
  public void close() {
    transition = transitionProblem("is stopping");
    timer.cancel(false);
  }
}
