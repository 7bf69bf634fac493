package io.mirrorctl.node.daemon.arrays;

import static java.util.stream.Collectors.toMap;

import com.google.common.base.Strings;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.DiskScanResult;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.WantedArray;
import io.mirrorctl.node.daemon.disks.AutoAssemblyDecision;
import io.mirrorctl.node.daemon.disks.DiskCatalog;
import io.mirrorctl.node.daemon.disks.LastKnownDisks;
import io.mirrorctl.node.daemon.disks.MemberDiskScanner;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentSkipListMap;
import java.util.concurrent.Future;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BooleanSupplier;
import java.util.stream.Stream;

/**
 * The component that scans the disks and assembles the configured arrays. It runs when the node
 * starts, and on request. If the disks of an array are missing at startup, the assembler retries
 * until they appear. The first retry follows after 1 s, and the delay then grows to 4 s, and later
 * to 10 s.
 *
 * <p>Disks can come up later than the node. The node therefore waits 30 s for missing disks, even
 * if an array is allowed to start without them. See also {@link DegradedStartPolicy}.
 *
 * <p>Threading: safe to call from any thread; only one scan runs at a time.
 */
public final class ArrayAutoAssembler {
  private static final System.Logger LOG = System.getLogger(ArrayAutoAssembler.class.getName());
  private static final Backoff BACKOFF = new Backoff(Duration.ofSeconds(1), Duration.ofSeconds(10));

  /** The time after the node's start during which the node waits for missing disks to appear. */
  private static final long GRACE_PERIOD_MILLIS = DegradedStartPolicy.GRACE_PERIOD.toMillis();

  private static final Backoff STARTUP_BACKOFF =
      new Backoff(Duration.ofSeconds(1), Duration.ofSeconds(4));

  private final String node;
  private final ScanConfig config;
  private final DiskCatalog catalog;
  private final AutoAssemblyDecision.ScanningNode scanningNode;
  private final RunningArrayRegistry arrays;
  private final Env env;
  private final long startMillis;
  private final ReentrantLock scanLock = new ReentrantLock();

  /** The configured arrays that have not run since the node started. */
  private final ConcurrentSkipListMap<String, PendingArray> pendingArrays =
      new ConcurrentSkipListMap<>();

  /**
   * The arrays that were recorded for automatic start. The node starts them as if its configuration
   * listed them.
   */
  private final Map<String, WantedArray> adopted = new ConcurrentSkipListMap<>();

  /**
   * The arrays that failed to assemble and need operator intervention, because starting them
   * degraded would not help. A thread must hold {@link #scanLock} to modify this set.
   */
  private final Set<String> needOperator = ConcurrentHashMap.newKeySet();

  /** An array that the node is still waiting to assemble. */
  private static final class PendingArray {
    private volatile String reason;

    /**
     * Whether the automatic start of the array has been cancelled. The thread that stops the array
     * sets this flag, and can do so while an assembly is in progress.
     */
    private volatile boolean cancelled;

    private PendingArray(String reason) {
      this.reason = reason;
    }
  }

  public ArrayAutoAssembler(
      String node,
      ScanConfig config,
      DiskCatalog catalog,
      AutoAssemblyDecision.ScanningNode scanningNode,
      RunningArrayRegistry arrays,
      Env env) {
    this.node = node;
    this.config = config;
    this.catalog = catalog;
    this.scanningNode = scanningNode;
    this.arrays = arrays;
    this.env = env;
    this.startMillis = env.millis();
  }

  /**
   * Assembles the configured arrays. An array that cannot be assembled is retried later, and the
   * node serves its other arrays in the meantime.
   *
   * @param cancelled returns true to cancel the scan; checked before each array
   */
  public void start(BooleanSupplier cancelled) throws InterruptedException {
    start(config.arrays(), cancelled);
  }

  private void start(List<WantedArray> wanted, BooleanSupplier cancelled)
      throws InterruptedException {
    if (wanted.isEmpty()) {
      return;
    }
    for (DiskScanResult.Entry array : scan(applyGracePeriod(wanted), cancelled).arrays()) {
      notStartedReason(array)
          .ifPresent(reason -> {
            LOG.log(
                Level.WARNING,
                "array {0} has not been started yet; assembly will be retried: {1}",
                array.name(),
                reason);
            pendingArrays.put(array.name(), new PendingArray(reason));
          });
    }
    scheduleRetry(BACKOFF.first());
  }

  /** Assembles additional arrays as if they were configured, and keeps retrying those that fail. */
  public void adopt(List<WantedArray> wanted, BooleanSupplier cancelled)
      throws InterruptedException {
    wanted.forEach(array -> adopted.put(array.name(), array));
    start(wanted, cancelled);
  }

  private Stream<WantedArray> allWanted() {
    return Stream.concat(config.arrays().stream(), adopted.values().stream());
  }

  private boolean isInGracePeriod() {
    return env.millis() - startMillis < GRACE_PERIOD_MILLIS;
  }

  /**
   * Adjusts the options of the given arrays for an automatic start. For the first 30 s after the
   * node starts, a writable array is assembled only if all its disks are present.
   */
  private List<WantedArray> applyGracePeriod(List<WantedArray> wanted) {
    return isInGracePeriod()
        ? wanted.stream()
            .map(array -> mayStartDegraded(array) ? requiringAllDisks(array) : array)
            .toList()
        : wanted;
  }

  /** Returns whether the array is writable and is allowed to start with missing members. */
  private static boolean mayStartDegraded(WantedArray array) {
    return array.run() && !array.readOnly();
  }

  private static WantedArray requiringAllDisks(WantedArray array) {
    return new WantedArray(
        array.name(), array.disks(), array.uuid(), false, array.readOnly(), array.coherent());
  }

  /** Returns why an array was not started automatically. */
  private Optional<String> notStartedReason(DiskScanResult.Entry array) {
    boolean waits =
        isInGracePeriod()
            && config.arrays().stream()
                .anyMatch(one -> one.name().equals(array.name()) && mayStartDegraded(one));
    return array
        .reason()
        .map(reason ->
            waits && !needOperator.contains(array.name())
                ? "%s; because run: true is set, the array starts with the available disks %d s after the node starts"
                    .formatted(reason, GRACE_PERIOD_MILLIS / 1000)
                : reason);
  }

  private void scheduleRetry(Duration delay) {
    if (!pendingArrays.isEmpty()) {
      Future<?> _ = env.after(delay, () -> env.ioWhenPossible(() -> retryPendingArrays(delay)));
    }
  }

  private void retryPendingArrays(Duration delay) {
    if (arrays.isShuttingDown()) {
      return;
    }
    try {
      Map<String, PendingArray> tried = Map.copyOf(pendingArrays);
      List<WantedArray> wanted =
          allWanted().filter(array -> tried.containsKey(array.name())).toList();
      if (wanted.isEmpty()) {
        return;
      }
      for (DiskScanResult.Entry array :
          scan(applyGracePeriod(wanted), arrays::isShuttingDown).arrays()) {
        handleRetryResult(array, tried.get(array.name()));
      }
    } catch (IOException e) {
      LOG.log(Level.WARNING, "{0}", e.getMessage());
    } catch (RuntimeException e) {
      LOG.log(Level.ERROR, "scanning for arrays failed because of a bug", e);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      return;
    }
    if (!arrays.isShuttingDown()) {
      scheduleRetry((isInGracePeriod() ? STARTUP_BACKOFF : BACKOFF).after(delay));
    }
  }

  private void handleRetryResult(DiskScanResult.Entry array, PendingArray pending)
      throws IOException, InterruptedException {
    Optional<String> why = notStartedReason(array);
    if (why.isPresent()) {
      String reason = why.get();
      if (!pending.reason.equals(reason) && !pending.cancelled) {
        LOG.log(Level.WARNING, "array {0} has not been started yet: {1}", array.name(), reason);
      }
      pending.reason = reason;
      return;
    }
    pendingArrays.remove(array.name(), pending);
    boolean assembledByRetry = array.outcome() == DiskScanResult.Outcome.ASSEMBLED;
    if (pending.cancelled && assembledByRetry && arrays.isRunning(array.name())) {
      arrays.stop(array.name());
    }
  }

  /**
   * Scans the disks and assembles the configured arrays. If no array is configured, this method
   * assembles the arrays that it finds.
   */
  public DiskScanResult scan() throws IOException, InterruptedException {
    if (!catalog.scanner().hasPatterns() && config.arrays().isEmpty()) {
      throw ArrayException.failed(
          "node %s has no disk locations configured; start it with --config FILE, where the file has a disks: or arrays: entry"
              .formatted(node));
    }
    DiskScanResult result = scan(config.arrays(), () -> false);
    result.arrays().stream()
        .filter(array -> array.reason().isEmpty())
        .forEach(array -> pendingArrays.remove(array.name()));
    return result;
  }

  /**
   * Scans the disks and assembles the given arrays. If {@code wanted} is empty, this method
   * assembles every array that it finds.
   */
  private DiskScanResult scan(Collection<WantedArray> wanted, BooleanSupplier cancelled)
      throws InterruptedException {
    scanLock.lockInterruptibly();
    try {
      Map<String, UUID> running = runningUuids();
      MemberDiskScanner.Result scanResult =
          catalog.scan(
              wanted.stream()
                  .flatMap(array -> array.uuid().stream())
                  .filter(uuid -> !running.containsValue(uuid))
                  .toList());
      List<AutoAssemblyDecision> decisions =
          wanted.isEmpty()
              ? AutoAssemblyDecision.forDiscoveredArrays(scanResult, running, scanningNode)
              : AutoAssemblyDecision.forConfiguredArrays(wanted, scanResult, running);
      List<DiskScanResult.Entry> entries = new ArrayList<>();
      for (AutoAssemblyDecision decision : decisions) {
        if (cancelled.getAsBoolean()) {
          break;
        }
        entries.add(execute(decision));
      }
      return new DiskScanResult(scanResult.probedCount(), entries, scanResult.exclusions());
    } finally {
      scanLock.unlock();
    }
  }

  private Map<String, UUID> runningUuids() {
    return arrays.all().stream().collect(toMap(RunningArray::name, RunningArray::uuid));
  }

  private DiskScanResult.Entry execute(AutoAssemblyDecision decision) throws InterruptedException {
    needOperator.remove(decision.name());
    return switch (decision.verdict()) {
      case AutoAssemblyDecision.Verdict.Running _ ->
          entry(decision.name(), decision.uuid(), DiskScanResult.Outcome.RUNNING, null);
      case AutoAssemblyDecision.Verdict.Missing(String reason) -> {
        needOperator.add(decision.name());
        yield entry(decision.name(), decision.uuid(), DiskScanResult.Outcome.FAILED, reason);
      }
      case AutoAssemblyDecision.Verdict.Foreign(String reason) ->
          entry(decision.name(), decision.uuid(), DiskScanResult.Outcome.FOREIGN, reason);
      case AutoAssemblyDecision.Verdict.Start(NodeRequest.Assemble request) -> {
        try {
          UUID uuid = arrays.assemble(request, decision.uuid()).uuid();
          yield entry(decision.name(), Optional.of(uuid), DiskScanResult.Outcome.ASSEMBLED, null);
        } catch (IOException e) {
          recordIfOperatorNeeded(decision.name(), e);
          String reason = Strings.nullToEmpty(e.getMessage());
          String prefix = decision.name() + ": ";
          yield startDegraded(
              decision,
              request,
              reason.startsWith(prefix) ? reason.substring(prefix.length()) : reason);
        }
      }
    };
  }

  /**
   * Tries a degraded start of an array that the node is waiting for. This method is called after
   * the normal start has failed for the given reason.
   */
  private DiskScanResult.Entry startDegraded(
      AutoAssemblyDecision decision, NodeRequest.Assemble request, String reason) {
    String name = decision.name();
    Optional<UUID> uuid = decision.uuid().or(() -> lastUuid(name));
    PendingArray pending = pendingArrays.get(name);
    try {
      return pending != null
              && uuid.isPresent()
              && !request.run()
              && arrays.startDegraded(
                  request, uuid.get(), decision.uuid(), startMillis, () -> pending.cancelled)
          ? entry(name, uuid, DiskScanResult.Outcome.ASSEMBLED, null)
          : entry(name, decision.uuid(), DiskScanResult.Outcome.FAILED, reason);
    } catch (IOException e) {
      recordIfOperatorNeeded(name, e);
      return entry(
          name,
          decision.uuid(),
          DiskScanResult.Outcome.FAILED,
          DegradedStartPolicy.explain(reason, e));
    }
  }

  private void recordIfOperatorNeeded(String array, IOException failure) {
    if (ArrayException.remedyOf(failure) == ArrayException.Remedy.OPERATOR
        || (failure instanceof CommandException refusal && refusal.code() == ExitCode.PROTECTED)) {
      needOperator.add(array);
    }
  }

  private Optional<UUID> lastUuid(String name) {
    return catalog.lastKnownDisks().of(name).map(LastKnownDisks.ArrayDisks::array);
  }

  private static DiskScanResult.Entry entry(
      String name, Optional<UUID> uuid, DiskScanResult.Outcome outcome, String reason) {
    return new DiskScanResult.Entry(
        name, uuid.map(MdUuid::format), outcome, Optional.ofNullable(reason));
  }

  /** Returns the configured arrays that have not started yet. */
  public List<NotRunningArray> neverStartedArrays() {
    return pendingArrays.keySet().stream()
        .flatMap(name ->
            notStartedReason(name)
                .map(why ->
                    new NotRunningArray(
                        name, why, NotRunningArray.Cause.NEVER_IN_USE, OptionalLong.empty()))
                .stream())
        .toList();
  }

  /**
   * Returns the arrays that should be running but are not. Those awaiting reassembly come first,
   * followed by those that have never started.
   */
  public List<NotRunningArray> notRunningArrays() {
    return Stream.concat(
            arrays.offlineArrays().stream().map(offline -> offline.toNotRunningArray(env.millis())),
            neverStartedArrays().stream())
        .toList();
  }

  /** Returns the reason why a configured array has not started yet. */
  public Optional<String> notStartedReason(String array) {
    return Optional.ofNullable(pendingArrays.get(array))
        .filter(_ -> !arrays.isRunning(array)) // An operator may have assembled the array manually.
        .map(pending -> pending.reason);
  }

  /**
   * Cancels further attempts to assemble an array. Returns false if the node was not waiting for
   * the array, or if the array is already running.
   */
  public boolean cancelRetries(String array) {
    PendingArray pending = pendingArrays.remove(array);
    if (pending != null) {
      pending.cancelled = true;
    }
    boolean abandoned = pending != null && !arrays.isRunning(array);
    if (abandoned) {
      lastUuid(array).ifPresent(arrays::recordOperatorStop);
    }
    return abandoned;
  }
}
