package io.mirrorctl.core.block;

import com.google.common.collect.ImmutableSet;
import com.google.common.collect.Sets;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.locks.ReentrantLock;
import java.util.stream.Collectors;

/**
 * A SCSI or NVMe disk that accepts writes only from registered nodes. All registered nodes share
 * one persistent reservation (docs/protocols/fencing.md). Fencing removes a dead node's
 * registration, which also aborts that node's requests in flight.
 *
 * <p>A node is registered for as long as it has the disk open. The node reserves the disk just
 * before its first write, so other users of the disk are unaffected until then. Before its first
 * write, the node must check that it is still a member of its cluster. The membership check is
 * needed because a stalled node could register after the other nodes have already fenced it.
 *
 * <p>Once a node has been fenced, the reservation is kept even when all nodes leave, because the
 * fenced node may still be running. The last node to leave stays registered to keep the reservation
 * in place.
 *
 * <p>Failure: once this node is fenced, its writes fail with kind {@link IoFailure#BUSY}. A fenced
 * node never registers again automatically.
 *
 * <p>This class gives no protection in four cases.
 *
 * <ul>
 *   <li>A node dies while fencing another node, and the fenced node's requests stay queued in the
 *       disk for longer than a session timeout.
 *   <li>An NVMe disk keeps executing a command after an abort request, as the standard allows.
 *   <li>An operator removes keys from a disk that nodes are using.
 *   <li>A cloned host registers after the original host was fenced, or registers under the same
 *       node name.
 * </ul>
 *
 * <p>Threading: thread-safe.
 */
public final class ReservationFencedDisk implements FenceableDevice {
  /**
   * The maximum time for which one call of {@link #fence} waits for the reservation operations of
   * other nodes.
   */
  private static final Duration FENCE_TIMEOUT = Duration.ofSeconds(5);

  private static final Duration RETRY_DELAY = Duration.ofMillis(50);

  /**
   * A key that cannot belong to any node, because every node's key contains a nonzero node number.
   */
  private static final long UNUSED_KEY = 1;

  private final KernelDisk disk;
  private final DiskReservations reservations;
  private final Env env;
  private final PendingFenceRequests pendingFences = new PendingFenceRequests();
  private final ReentrantLock commandLock = new ReentrantLock();
  private final Set<DeviceFeature> features;

  /**
   * This node's key as it is registered with the disk. Changed only by the thread that holds {@link
   * #commandLock}.
   */
  private volatile ReservationKey ownKey;

  /**
   * Whether this node has ensured that the disk is reserved, so that only registered nodes can
   * write.
   */
  private volatile boolean reserved;

  private ReservationFencedDisk(
      KernelDisk disk, DiskReservations reservations, ReservationKey ownKey, Env env) {
    this.disk = disk;
    this.reservations = reservations;
    this.ownKey = ownKey;
    this.env = env;
    this.features =
        Sets.immutableEnumSet(
            ImmutableSet.<DeviceFeature>builder()
                .addAll(disk.features())
                .add(DeviceFeature.REGISTERED_WRITERS)
                .build());
  }

  /**
   * Opens a disk exclusively on this host, and registers this node.
   *
   * @param ownKey this node's key, which no other incarnation of any node has
   * @throws DeviceException of kind {@link IoFailure#NOT_SUPPORTED} if the disk cannot fence dead
   *     nodes, or {@link IoFailure#BUSY} if others are using it; the message explains what to do
   */
  public static ReservationFencedDisk open(Path path, ReservationKey ownKey, Env env)
      throws IOException {
    checkWholeDisk(path);
    return of(FileDevice.open(path, new DeviceAccess.Exclusive()), ownKey, env);
  }

  /**
   * Like {@link #open}, for a disk that is already open. The disk is closed if this method fails.
   */
  public static ReservationFencedDisk of(KernelDisk disk, ReservationKey ownKey, Env env)
      throws IOException {
    try {
      return register(disk, ownKey, env);
    } catch (IOException | RuntimeException e) {
      try (disk) {
        throw e;
      }
    }
  }

  /**
   * Rejects any device that is not a whole, directly attached disk. A reservation always covers the
   * whole disk, and is tied to the I/O path that was used to create it.
   */
  private static void checkWholeDisk(Path path) throws DeviceException {
    FileStatus file = FileStatus.of(path);
    Path device = Path.of("/sys/dev/block", file.deviceMajor() + ":" + file.deviceMinor());
    if (!file.isBlockDevice()) {
      throw unsupported(path.toString(), "it is " + file.kind());
    }
    if (Files.exists(device.resolve("partition"))) {
      throw unsupported(
          path.toString(),
          "it is a partition, and reservations are for whole disks; use the whole disk");
    }
    if (Files.exists(device.resolve("dm"))) {
      throw unsupported(
          path.toString(),
          "it is a device mapper device, which does not register paths that are added"
              + " later (multipath)");
    }
  }

  private static DeviceException unsupported(String name, String why) {
    return new DeviceException(
        IoFailure.NOT_SUPPORTED,
        "%s cannot fence dead nodes with reservations: %s; --fence exec:CMD works with every disk"
            .formatted(name, why));
  }

  private static ReservationFencedDisk register(KernelDisk disk, ReservationKey ownKey, Env env)
      throws DeviceException {
    String name = disk.name();
    try {
      var reservations = new DiskReservations(name, disk);
      Set<Long> keys = reservations.keys();
      checkSameCluster(name, ownKey, keys);
      if (reservations.lacksReservationType()) {
        throw new DeviceException(
            IoFailure.NOT_SUPPORTED,
            "the disk does not support reservations of type \"Write Exclusive, All Registrants\"");
      }
      boolean guards = keys.stream().map(ownKey::decodePeerKey).anyMatch(ReservationKey::guards);
      var reserved =
          new ReservationFencedDisk(
              disk, reservations, guards ? ownKey.withGuardsFlag() : ownKey, env);
      disk.atEnd(reserved::unregister);
      reservations.register(reserved.ownKey);
      // Test preemption now, rather than when a node has died.
      var _ = reservations.preempt(reserved.ownKey.encode(), UNUSED_KEY);
      return reserved;
    } catch (DeviceException e) {
      throw switch (e.failure()) {
        case NOT_SUPPORTED, INVALID, OTHER -> unsupported(name, e.getMessage());
        default -> e;
      };
    }
  }

  private static void checkSameCluster(String name, ReservationKey ownKey, Set<Long> keys)
      throws DeviceException {
    String others =
        keys.stream()
            .filter(key -> !ownKey.isSameCluster(key))
            .map("0x%016x"::formatted)
            .collect(Collectors.joining(", "));
    if (!others.isEmpty()) {
      throw new DeviceException(
              IoFailure.BUSY,
              ("%s: hosts of another cluster are registered with the disk, with key %s; use"
                      + " another disk, or stop those hosts first and then remove the keys with"
                      + " sg_persist. Removing the keys disables their fencing, and two clusters that"
                      + " write to one disk destroy its data")
                  .formatted(name, others))
          .selfExplanatory();
    }
  }

  /**
   * Removes this node's reservation key from the disk after the node's last request has completed.
   * Once the key is removed, the other nodes do not have to fence this node on this disk.
   */
  private void unregister(DiskCalls calls) {
    try {
      var closingDisk = new DiskReservations(disk.name(), calls);
      long startMillis = env.millis();
      while (!tryUnregister(closingDisk) && env.millis() - startMillis < FENCE_TIMEOUT.toMillis()) {
        env.sleep(RETRY_DELAY.plusMillis(env.random().nextLong(RETRY_DELAY.toMillis())));
      }
    } catch (DeviceException e) {
      // The other nodes, or this node's next incarnation, will remove the key.
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  /**
   * Tries to remove this node's reservation key from the disk, and returns false if the attempt
   * must be repeated. After a node has been fenced, one key must stay registered to preserve the
   * reservation. The surviving nodes record this requirement by setting the {@code guards} flag in
   * their keys. Nodes that have set this flag unregister one at a time, so that the last key with
   * the flag is never removed.
   */
  private boolean tryUnregister(DiskReservations closingDisk) throws DeviceException {
    ReservationKey leaving = ownKey.busy(true);
    if (!ownKey.guards()) {
      closingDisk.unregister(ownKey.encode());
      return true;
    }
    if (!closingDisk.replaceKey(ownKey.encode(), leaving.encode())) {
      return true; // This node has been fenced.
    }
    List<ReservationKey> others = clusterKeys(closingDisk);
    others.remove(leaving);
    boolean noPeerBusy = others.stream().noneMatch(ReservationKey::busy);
    if (noPeerBusy && others.stream().anyMatch(ReservationKey::guards)) {
      closingDisk.unregister(leaving.encode());
    } else {
      var _ = closingDisk.replaceKey(leaving.encode(), ownKey.busy(false).encode());
    }
    return noPeerBusy;
  }

  private List<ReservationKey> clusterKeys(DiskReservations from) throws DeviceException {
    return from.keys().stream()
        .filter(ownKey::isSameCluster)
        .map(ownKey::decodePeerKey)
        .collect(Collectors.toCollection(ArrayList::new));
  }

  @Override
  public FenceResult fence(Map<Integer, Long> victims) throws IOException {
    pendingFences.add(victims);
    try {
      preemptAll(victims);
      return FenceResult.DONE;
    } catch (DeviceException e) {
      return switch (e.failure()) {
        case GONE, TIMEOUT, MEDIUM -> FenceResult.BEFORE_USE;
        default -> throw e;
      };
    }
  }

  @Override
  public void fenceBeforeNextRequest(Map<Integer, Long> victims) {
    pendingFences.addNew(victims);
  }

  private void preemptAll(Map<Integer, Long> victims) throws IOException {
    commandLock.lock();
    try {
      long startMillis = env.millis();
      while (!fenceStep(victims)) {
        if (env.millis() - startMillis > FENCE_TIMEOUT.toMillis()) {
          throw new DeviceException(
              IoFailure.BUSY, disk.name() + ": another node is still fencing a dead node");
        }
        env.sleep(RETRY_DELAY);
      }
      pendingFences.markDelivered(victims);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw (IOException)
          new InterruptedIOException("interrupted while fencing a node").initCause(e);
    } finally {
      commandLock.unlock();
    }
  }

  /**
   * Performs one step of fencing the given nodes. Returns true once those nodes can no longer write
   * and have no requests in flight. The absence of a node's reservation key does not prove that the
   * node is fenced, because the node's earlier requests may still be in flight. The node that
   * performs the fencing therefore keeps the {@code busy} flag set in its own key until the fenced
   * node's requests have ended.
   */
  private boolean fenceStep(Map<Integer, Long> victims) throws DeviceException {
    List<ReservationKey> keys = refreshKeys();
    List<ReservationKey> found = keys.stream().filter(key -> key.matchesVictim(victims)).toList();
    if (!found.isEmpty()) {
      changeOwnKey(ownKey.busy(true).withGuardsFlag());
      for (ReservationKey victim : found) {
        var _ = reservations.preempt(ownKey.encode(), victim.encode());
      }
      changeOwnKey(ownKey.busy(false));
      return false;
    }
    if (ownKey.busy()) { // A lost path interrupted this node's previous attempt.
      changeOwnKey(ownKey.busy(false));
      return false;
    }
    if (keys.stream().anyMatch(ReservationKey::busy)) {
      return false;
    }
    if (!ownKey.guards() && keys.stream().anyMatch(ReservationKey::guards)) {
      changeOwnKey(ownKey.withGuardsFlag());
    }
    // Reserve the disk again, in case the reservation has been lost.
    if (reserved) {
      checkRegistered(reservations.reserve(ownKey.encode()));
    }
    return true;
  }

  /**
   * Reads the registered keys, and refreshes the cached key of this node. The refresh is needed
   * because a command whose response was lost might still have changed this node's key.
   */
  private List<ReservationKey> refreshKeys() throws DeviceException {
    List<ReservationKey> keys = clusterKeys(reservations);
    for (ReservationKey key : keys) {
      if (key.node() == ownKey.node() && key.incarnation() == ownKey.incarnation()) {
        ownKey = key;
      }
    }
    return keys;
  }

  private void changeOwnKey(ReservationKey next) throws DeviceException {
    // A command that is retried after a lost response conflicts with its own first attempt.
    checkRegistered(
        reservations.replaceKey(ownKey.encode(), next.encode())
            || reservations.keys().contains(next.encode()));
    ownKey = next;
  }

  private void reserve() throws IOException {
    commandLock.lock();
    try {
      if (!reserved) {
        var _ = refreshKeys();
        checkRegistered(reservations.reserve(ownKey.encode()));
        reserved = true;
      }
    } finally {
      commandLock.unlock();
    }
  }

  private void checkRegistered(boolean done) throws DeviceException {
    if (!done) {
      throw new DeviceException(
              IoFailure.BUSY,
              ("%s: this node is no longer registered with the disk, or another host has"
                      + " reserved the disk. If no other host has reserved it, run mirrorctl eject"
                      + " NODE on another node, where NODE is the name of this node; this node"
                      + " registers again when it rejoins")
                  .formatted(disk.name()))
          .selfExplanatory();
    }
  }

  /**
   * Carries out any pending requests to fence dead nodes. This method is called before every
   * request.
   */
  private void applyPendingFences() throws IOException {
    if (pendingFences.hasPending()) {
      preemptAll(pendingFences.pending());
    }
  }

  private void prepareToWrite() throws IOException {
    if (!reserved) {
      reserve();
    }
    applyPendingFences();
  }

  // ---- requests ----------------------------------------------------------------------------

  @Override
  public String name() {
    return disk.name();
  }

  @Override
  public long sizeBytes() {
    return disk.sizeBytes();
  }

  @Override
  public long remeasure() throws IOException {
    return disk.remeasure();
  }

  @Override
  public Optional<String> checkPath() throws IOException {
    return disk.checkPath();
  }

  @Override
  public Optional<String> trouble() {
    return disk.trouble();
  }

  @Override
  public boolean isUnplugged() {
    return disk.isUnplugged();
  }

  @Override
  public BlockSizes blockSizes() {
    return disk.blockSizes();
  }

  @Override
  public Set<DeviceFeature> features() {
    return features;
  }

  @Override
  public void read(long offset, ByteBuffer into) throws IOException {
    applyPendingFences();
    disk.read(offset, into);
  }

  @Override
  public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    prepareToWrite();
    disk.write(offset, from, options);
  }

  @Override
  public boolean start(Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
    return !pendingFences.hasPending()
        && (reserved || !transfer.isWrite())
        && disk.start(batch, offset, buffer, transfer);
  }

  @Override
  public void flush() throws IOException {
    applyPendingFences();
    disk.flush();
  }

  @Override
  public boolean startFlush(Batch batch, Transfer flush) {
    return !pendingFences.hasPending() && disk.startFlush(batch, flush);
  }

  @Override
  public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    prepareToWrite();
    disk.discard(offset, length, options);
  }

  @Override
  public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    prepareToWrite();
    disk.writeZeroes(offset, length, options);
  }

  @Override
  public List<Extent> extents(long offset, long length) throws IOException {
    applyPendingFences();
    return disk.extents(offset, length);
  }

  @Override
  public void close() throws IOException {
    disk.close();
  }
}
