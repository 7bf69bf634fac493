package io.mirrorctl.node.daemon.arrays;

import static com.google.common.collect.ImmutableList.toImmutableList;
import static com.google.common.collect.ImmutableSet.toImmutableSet;

import com.google.common.base.Stopwatch;
import com.google.common.base.Ticker;
import com.google.common.collect.ImmutableList;
import com.google.common.collect.ImmutableSet;
import io.mirrorctl.cluster.ClusterArray;
import io.mirrorctl.cluster.reconcile.DesiredArray;
import io.mirrorctl.cluster.reconcile.StartedArray;
import io.mirrorctl.core.Mirror;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.Members;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.internal.assembly.AssemblyNotice;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.resync.SyncSpeed;
import io.mirrorctl.core.resync.SyncThread;
import io.mirrorctl.node.daemon.ArraySummary;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.disks.DiskSearchPatterns;
import io.mirrorctl.node.daemon.disks.MemberDiskScanner;
import io.mirrorctl.node.daemon.disks.PoolFileNames;
import io.mirrorctl.node.daemon.meter.MeteredDevice;
import java.io.IOException;
import java.time.Duration;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.ReentrantLock;
import java.util.stream.Stream;

/**
 * An array that this node runs. Changes to the array's disks are serialized with each other and
 * with the array's shutdown.
 *
 * <p>Threading: safe to call from any thread.
 */
public final class RunningArray implements StartedArray {
  private final NodeRequest.Assemble request;
  private final boolean foundByUuid;
  private final Mirror mirror;
  private final UUID uuid;
  private final MeteredDevice clientDevice;
  private final ImmutableSet<String> initialDisks;
  private final ImmutableList<AssemblyNotice> notices;
  private final boolean wasDegraded;
  private final AtRiskMemberMonitor risks;
  private final ArrayAccount account;
  private final Stopwatch uptime;

  /**
   * The lock that a thread holds to change {@link #stopped}, or to open a disk and add it to the
   * array.
   */
  private final ReentrantLock changeLock = new ReentrantLock();

  private final AtomicReference<Optional<SyncSpeed>> rememberedSpeed =
      new AtomicReference<>(Optional.empty());

  private volatile boolean stopped;
  private volatile Optional<ArraySummary> lastSummary = Optional.empty();

  /**
   * Whether this node has lost access to the disks of a clustered array and must stop the array.
   */
  private volatile boolean lost;

  private final AtomicReference<Optional<String>> nameConflictNotice =
      new AtomicReference<>(Optional.empty());

  /**
   * Wraps an array that has just been started.
   *
   * @param request the request with which the array was assembled
   * @param foundByUuid whether the node searched for the members, instead of using an operator's
   *     list
   * @param notices information for operators about the disks from which the array was assembled
   */
  RunningArray(
      NodeRequest.Assemble request,
      boolean foundByUuid,
      Mirror mirror,
      List<AssemblyNotice> notices,
      Ticker ticker) {
    this.foundByUuid = foundByUuid;
    this.request = request;
    this.mirror = mirror;
    this.uuid = mirror.array().status().uuid();
    this.clientDevice = new MeteredDevice(mirror.device(), ticker);
    this.risks = new AtRiskMemberMonitor(request.array(), mirror.array());
    this.account = new ArrayAccount(mirror);
    this.uptime = Stopwatch.createStarted(ticker);
    this.initialDisks = disks();
    this.notices = ImmutableList.copyOf(notices);
    this.wasDegraded = status().degraded();
    shared()
        .ifPresent(array -> {
          BackgroundTasks.onSuccess(array.whenAbandoned(), _ -> lost = true);
        });
  }

  /** A change to the array's disks. */
  @FunctionalInterface
  public interface Change {
    void apply() throws IOException, InterruptedException;
  }

  /** Returns whether the array has stopped and all client writes have reached stable storage. */
  boolean wasFlushedOnStop() {
    return shared()
        .map(ClusterArray::stoppedWithoutLoss)
        .orElseGet(() -> mirror.array().hasKeptAll());
  }

  /**
   * Returns how many times the array might have lost unflushed client writes. The result is 0 if
   * this node has lost access to the disks, because the other nodes continue to use them.
   */
  long losses() {
    return lost ? 0 : clientDevice.losses();
  }

  public String name() {
    return request.array();
  }

  @Override
  public UUID uuid() {
    return uuid;
  }

  /**
   * Returns whether the given disk was a candidate when the array was assembled. A disk was a
   * candidate if the request listed it or the disk scan covered it.
   */
  boolean wasAssemblyCandidate(String disk, MemberDiskScanner scanner) {
    return DiskSearchPatterns.isAmong(disk, request.disks())
        || (foundByUuid && scanner.covers(disk));
  }

  /** Returns whether the array runs from files in pools. */
  public boolean isVolume() {
    return initialDisks.stream().allMatch(PoolFileNames::isPoolFile);
  }

  /** Returns whether an operator listed the array's disks, and the list lacks this disk. */
  boolean isOmitted(String disk) {
    return !foundByUuid && !DiskSearchPatterns.isAmong(disk, request.disks());
  }

  /** Returns whether the array's name on this node matches the name in the superblocks. */
  boolean hasSameNameOnDisk() {
    String full = status().setName();
    return full.substring(full.indexOf(':') + 1).equals(name());
  }

  /** Returns the array's disks, excluding the faulty ones. */
  public ImmutableList<String> nonFaultyDisks() {
    return status().members().stream()
        .filter(member -> !(member.state() instanceof MemberState.Faulty))
        .map(ArrayStatus.MemberStatus::disk)
        .collect(toImmutableList());
  }

  /** Returns the device UUIDs of the disks that hold a complete copy of the data. */
  ImmutableList<UUID> inSyncDevices() {
    return status().members().stream()
        .filter(member -> member.state() instanceof MemberState.InSync)
        .map(ArrayStatus.MemberStatus::deviceUuid)
        .collect(toImmutableList());
  }

  /**
   * Sets or clears the notice about a duplicate name. The notice tells the operator that another
   * array in the cluster has the same name.
   *
   * @return whether the notice has changed
   */
  boolean nameConflictNotice(Optional<String> notice) {
    return !nameConflictNotice.getAndSet(notice).equals(notice);
  }

  Optional<String> nameConflictNotice() {
    return nameConflictNotice.get();
  }

  /** Returns the operator notices that were issued during assembly and are still relevant. */
  List<String> notices() {
    boolean redundancyRestored = wasDegraded && !status().degraded();
    return Stream.concat(
            notices.stream()
                .filter(
                    notice -> !redundancyRestored || !(notice instanceof AssemblyNotice.Excluded))
                .map(AssemblyNotice::text),
            mirror.array().notices().stream())
        .toList();
  }

  /** Returns the time since this node started the array. */
  public Duration uptime() {
    return uptime.elapsed();
  }

  /** Returns the monitor that detects members that would not survive a restart. */
  public AtRiskMemberMonitor risks() {
    return risks;
  }

  /** Returns what the nodes together know about the array's rebuild and failed members. */
  public ArrayAccount account() {
    return account;
  }

  public NodeRequest.Assemble request() {
    return request;
  }

  /** Returns the current status of the array. */
  public ArrayStatus status() {
    return mirror.array().status();
  }

  /** Returns the interface for changing the array's members, member count and size. */
  public Members members() {
    return mirror.array().members();
  }

  /** Returns the thread that copies and compares the array's disks. */
  public SyncThread sync() {
    return mirror.sync();
  }

  /** Returns the limits of {@code sync --remember}, which temporary limits may override. */
  public Optional<SyncSpeed> rememberedSpeed() {
    return rememberedSpeed.get();
  }

  /** Puts the remembered limits into effect if they have changed. */
  public void rememberedSpeed(Optional<SyncSpeed> speed) {
    if (!rememberedSpeed.getAndSet(speed).equals(speed)) {
      sync().speed(speed.orElse(SyncSpeed.DEFAULT));
    }
  }

  /** Describes the remembered limits, and the temporary ones that differ from them. */
  Stream<String> speedNotices() {
    Optional<SyncSpeed> remembered = rememberedSpeed();
    return Stream.concat(
        remembered.stream().map(speed -> "remembered sync limits: " + describe(speed)),
        Stream.of(sync().speed())
            .filter(speed -> !speed.equals(remembered.orElse(SyncSpeed.DEFAULT)))
            .map(speed -> "temporary sync limits on this node: " + describe(speed)));
  }

  private static String describe(SyncSpeed speed) {
    long max = speed.maxBytesPerSecond();
    return "minimum %s/s, %s"
        .formatted(
            new ByteSize(speed.minBytesPerSecond()),
            max == 0 ? "no maximum" : "maximum %s/s".formatted(new ByteSize(max)));
  }

  /** Returns the underlying mirror. */
  public MirrorArray mirror() {
    return mirror.array();
  }

  /**
   * Returns the device through which this node's NBD clients use the array. Closing the device has
   * no effect.
   */
  public MeteredDevice clientDevice() {
    return clientDevice;
  }

  /** Returns the device of {@link Mirror#maintenanceDevice}. */
  public BlockDevice maintenanceDevice() {
    return mirror.maintenanceDevice();
  }

  /** Returns the array as a clustered array, if this node shares it with other nodes. */
  public Optional<ClusterArray> shared() {
    return mirror instanceof ClusterArray array ? Optional.of(array) : Optional.empty();
  }

  /** Applies a change, or fails if the array has been stopped. */
  public void applyChange(Change change) throws IOException, InterruptedException {
    changeLock.lockInterruptibly();
    try {
      if (stopped) {
        throw ArrayException.failed(name() + " was stopped before the change could be applied");
      }
      change.apply();
    } finally {
      changeLock.unlock();
    }
  }

  /** Returns whether a disk with this name belongs to the array, in any state. */
  public boolean hasDisk(String disk) {
    return disks().contains(disk);
  }

  private ImmutableSet<String> disks() {
    return status().members().stream()
        .map(ArrayStatus.MemberStatus::disk)
        .collect(toImmutableSet());
  }

  @Override
  public boolean isShared() {
    return shared().isPresent();
  }

  /**
   * Returns the request for restarting the array. It lists the current disks, and the requested
   * disks that were not members at the start, because those may have been re-added since.
   */
  @Override
  public DesiredArray restartRequest() {
    ArrayStatus status = status();
    // If a disk has several names, use the name under which the array currently knows it.
    Set<String> disks = new LinkedHashSet<>();
    status.members().forEach(member -> disks.add(member.disk()));
    request.disks().stream().filter(disk -> !initialDisks.contains(disk)).forEach(disks::add);
    return new DesiredArray(
        name(),
        DesiredArray.Source.RESTART,
        Optional.of(uuid),
        List.copyOf(disks),
        new DesiredArray.Settings(request.readOnly(), request.coherent()));
  }

  /** Keeps the current summary, which {@code status} shows while the array is offline. */
  void keepLastSummary() {
    lastSummary = Optional.of(ArrayStatusReportBuilder.summary(this, List.of(), Optional.empty()));
  }

  ArraySummary lastSummary() {
    return lastSummary.orElseThrow();
  }

  /** Returns whether this node has lost access to the disks, and must stop the array. */
  public boolean isLost() {
    return lost;
  }

  /** Returns whether the array is no longer usable, even if it has not stopped completely. */
  public boolean isStoppedOrLost() {
    return stopped || lost;
  }

  /**
   * Notifies the array that it is about to be stopped. Call this method before waiting for client
   * requests, because an unresponsive disk can stall those requests.
   */
  void prepareToStop() {
    mirror.array().aboutToClose();
  }

  /** Stops the array and closes its disks, even if parts of the shutdown fail. */
  void stop() throws IOException {
    changeLock.lock();
    try {
      stopped = true;
      mirror.close();
    } finally {
      changeLock.unlock();
    }
  }
}
