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
 * A SCSI or NVMe disk that takes writes only of the nodes that are registered with it, by a
 * persistent reservation that all of them hold (docs/protocols/fencing.md). A dead node's
 * registration is taken away, and what it had under way is ended with it.
 *
 * <p>A node is registered from the opening to the closing, and reserves the disk before it first
 * writes there: until then, other users of the disk are not disturbed. Before that write, the node
 * that opens the disk must check that its cluster still counts on the node: a node that slept may
 * register when the others have fenced it already.
 *
 * <p>Once somebody was put out, the reservation does not end any more when all nodes leave, as he
 * may still run: the last of them stays registered.
 *
 * <p>Failure: once this node is fenced its writes fail with kind {@link IoFailure#BUSY}. It never
 * registers again by itself.
 *
 * <p>Not covered: a node that dies while it fences another one, whose requests stay in the disk for
 * longer than a session timeout; an NVMe disk that goes on with a command that it was to abort,
 * which the standard allows; keys that an operator removes while nodes use the disk; a cloned host
 * that registers after its twin was fenced, or under the same node name.
 *
 * <p>Threading: any thread.
 */
public final class ReservedDisk implements FencingDevice {
  /** So long one call of {@link #fence} waits for what others are doing. */
  private static final Duration PATIENCE = Duration.ofSeconds(5);

  private static final Duration PAUSE = Duration.ofMillis(50);

  /** Nobody has it: all nodes have a number. */
  private static final long NOBODYS = 1;

  private final KernelDisk disk;
  private final DiskReservations reservations;
  private final Env env;
  private final OwedFences owed = new OwedFences();
  private final ReentrantLock turn = new ReentrantLock();
  private final Set<DeviceFeature> features;

  /** As the disk knows it; changed by the thread that has the turn. */
  private volatile ReservationKey own;

  /** Whether this node has ensured that only registered nodes can write. */
  private volatile boolean reserved;

  private ReservedDisk(
      KernelDisk disk, DiskReservations reservations, ReservationKey own, Env env) {
    this.disk = disk;
    this.reservations = reservations;
    this.own = own;
    this.env = env;
    this.features =
        Sets.immutableEnumSet(
            ImmutableSet.<DeviceFeature>builder()
                .addAll(disk.features())
                .add(DeviceFeature.REGISTERED_WRITERS)
                .build());
  }

  /**
   * Opens a disk, for this process alone on this host, and registers this node.
   *
   * @param own no other life of any node has it
   * @throws DeviceException saying what to do, if the disk cannot keep dead nodes out, of kind
   *     {@link IoFailure#NOT_SUPPORTED}, or others have it, of kind {@link IoFailure#BUSY}
   */
  public static ReservedDisk open(Path path, ReservationKey own, Env env) throws IOException {
    checkWhole(path);
    return of(FileDevice.open(path, new DeviceAccess.Exclusive()), own, env);
  }

  /** The same with a disk that is open already, and is closed if this fails. */
  public static ReservedDisk of(KernelDisk disk, ReservationKey own, Env env) throws IOException {
    try {
      return register(disk, own, env);
    } catch (IOException | RuntimeException e) {
      try (disk) {
        throw e;
      }
    }
  }

  /** A reservation is for the whole disk, and for the way by which it was made. */
  private static void checkWhole(Path path) throws DeviceException {
    FileStatus file = FileStatus.of(path);
    Path device = Path.of("/sys/dev/block", file.deviceMajor() + ":" + file.deviceMinor());
    if (!file.isBlockDevice()) {
      throw cannot(path.toString(), "it is " + file.kind());
    }
    if (Files.exists(device.resolve("partition"))) {
      throw cannot(
          path.toString(), "it is a partition, and reservations are for whole disks; use those");
    }
    if (Files.exists(device.resolve("dm"))) {
      throw cannot(
          path.toString(),
          "it is made by the device mapper, which does not register paths that come later (multipath)");
    }
  }

  private static DeviceException cannot(String name, String why) {
    return new DeviceException(
        IoFailure.NOT_SUPPORTED,
        "%s cannot keep dead nodes out by reservations: %s; --fence exec:CMD works with every disk"
            .formatted(name, why));
  }

  private static ReservedDisk register(KernelDisk disk, ReservationKey own, Env env)
      throws DeviceException {
    String name = disk.name();
    try {
      var reservations = new DiskReservations(name, disk);
      Set<Long> keys = reservations.keys();
      checkKin(name, own, keys);
      if (reservations.lacksType()) {
        throw new DeviceException(
            IoFailure.NOT_SUPPORTED, "it has none that all registered hosts hold");
      }
      boolean guards = keys.stream().map(own::kin).anyMatch(ReservationKey::guards);
      var reserved = new ReservedDisk(disk, reservations, guards ? own.guarding() : own, env);
      disk.atEnd(reserved::leave);
      reservations.register(reserved.own);
      // better now than when somebody is dead
      var _ = reservations.preempt(reserved.own.number(), NOBODYS);
      return reserved;
    } catch (DeviceException e) {
      throw switch (e.failure()) {
        case NOT_SUPPORTED, INVALID, OTHER -> cannot(name, e.getMessage());
        default -> e;
      };
    }
  }

  private static void checkKin(String name, ReservationKey own, Set<Long> keys)
      throws DeviceException {
    String others =
        keys.stream()
            .filter(key -> !own.isKin(key))
            .map("0x%016x"::formatted)
            .collect(Collectors.joining(", "));
    if (!others.isEmpty()) {
      throw new DeviceException(
          IoFailure.BUSY,
          ("%s: hosts of another cluster are registered with the disk, with key %s; use"
                  + " another disk, or stop those hosts first and then remove the keys with"
                  + " sg_persist. Removing the keys disables their fencing, and two clusters that"
                  + " write to one disk destroy its data")
              .formatted(name, others));
    }
  }

  /** Nothing of this node is under way any more: nobody has to fence it here. */
  private void leave(DiskCalls calls) {
    try {
      var last = new DiskReservations(disk.name(), calls);
      long began = env.millis();
      while (!hasLeft(last) && env.millis() - began < PATIENCE.toMillis()) {
        env.sleep(PAUSE.plusMillis(env.random().nextLong(PAUSE.toMillis())));
      }
    } catch (DeviceException e) {
      // the others take the key away, or this node's next life does
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  /** Of the nodes that know that a node was fenced, one stays registered; they leave one by one. */
  private boolean hasLeft(DiskReservations last) throws DeviceException {
    ReservationKey leaving = own.busy(true);
    if (!own.guards()) {
      last.unregister(own.number());
      return true;
    }
    if (!last.change(own.number(), leaving.number())) {
      return true; // it is fenced
    }
    List<ReservationKey> others = kin(last);
    others.remove(leaving);
    boolean isAlone = others.stream().noneMatch(ReservationKey::busy);
    if (isAlone && others.stream().anyMatch(ReservationKey::guards)) {
      last.unregister(leaving.number());
    } else {
      var _ = last.change(leaving.number(), own.busy(false).number());
    }
    return isAlone;
  }

  private List<ReservationKey> kin(DiskReservations from) throws DeviceException {
    return from.keys().stream()
        .filter(own::isKin)
        .map(own::kin)
        .collect(Collectors.toCollection(ArrayList::new));
  }

  @Override
  public Fence fence(Map<Integer, Long> victims) throws IOException {
    owed.add(victims);
    try {
      putOut(victims);
      return Fence.DONE;
    } catch (DeviceException e) {
      return switch (e.failure()) {
        case GONE, TIMEOUT, MEDIUM -> Fence.BEFORE_USE;
        default -> throw e;
      };
    }
  }

  @Override
  public void fenceFirst(Map<Integer, Long> victims) {
    owed.addNew(victims);
  }

  private void putOut(Map<Integer, Long> victims) throws IOException {
    turn.lock();
    try {
      long began = env.millis();
      while (!areOut(victims)) {
        if (env.millis() - began > PATIENCE.toMillis()) {
          throw new DeviceException(
              IoFailure.BUSY, disk.name() + ": another node is still putting a dead one out");
        }
        env.sleep(PAUSE);
      }
      owed.paid(victims);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw (IOException)
          new InterruptedIOException("interrupted while a node is fenced").initCause(e);
    } finally {
      turn.unlock();
    }
  }

  /**
   * Goes a step; whether none of the victims can write any more, and nothing of them is under way.
   * A key that has gone does not say the latter, as the node that removed it may still wait for
   * that: its own key shows that it is waiting.
   */
  private boolean areOut(Map<Integer, Long> victims) throws DeviceException {
    List<ReservationKey> keys = refreshKeys();
    List<ReservationKey> found = keys.stream().filter(key -> key.isUpTo(victims)).toList();
    if (!found.isEmpty()) {
      become(own.busy(true).guarding());
      for (ReservationKey victim : found) {
        var _ = reservations.preempt(own.number(), victim.number());
      }
      become(own.busy(false));
      return false;
    }
    if (own.busy()) { // A lost path interrupted this node's previous attempt.
      become(own.busy(false));
      return false;
    }
    if (keys.stream().anyMatch(ReservationKey::busy)) {
      return false;
    }
    if (!own.guards() && keys.stream().anyMatch(ReservationKey::guards)) {
      become(own.guarding());
    }
    if (reserved) { // and is, whatever became of it
      checkRegistered(reservations.reserve(own.number()));
    }
    return true;
  }

  /**
   * Reads the keys and updates this node's own, which a command may have changed without a
   * response.
   */
  private List<ReservationKey> refreshKeys() throws DeviceException {
    List<ReservationKey> keys = kin(reservations);
    for (ReservationKey key : keys) {
      if (key.node() == own.node() && key.incarnation() == own.incarnation()) {
        own = key;
      }
    }
    return keys;
  }

  private void become(ReservationKey next) throws DeviceException {
    // A command that is retried after a lost response conflicts with its own first attempt.
    checkRegistered(
        reservations.change(own.number(), next.number())
            || reservations.keys().contains(next.number()));
    own = next;
  }

  private void reserve() throws IOException {
    turn.lock();
    try {
      if (!reserved) {
        var _ = refreshKeys();
        checkRegistered(reservations.reserve(own.number()));
        reserved = true;
      }
    } finally {
      turn.unlock();
    }
  }

  private void checkRegistered(boolean done) throws DeviceException {
    if (!done) {
      throw new DeviceException(
          IoFailure.BUSY,
          "%s: this node is not registered with the disk any more, or somebody else has reserved it; if nobody has, run mirrorctl eject NODE with this node's name on another one, and it comes back registered"
              .formatted(disk.name()));
    }
  }

  /** Before every request: nodes that died are put out first. */
  private void settle() throws IOException {
    if (owed.any()) {
      putOut(owed.owed());
    }
  }

  private void settleToWrite() throws IOException {
    if (!reserved) {
      reserve();
    }
    settle();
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
  public BlockSizes blockSizes() {
    return disk.blockSizes();
  }

  @Override
  public Set<DeviceFeature> features() {
    return features;
  }

  @Override
  public void read(long offset, ByteBuffer into) throws IOException {
    settle();
    disk.read(offset, into);
  }

  @Override
  public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    settleToWrite();
    disk.write(offset, from, options);
  }

  @Override
  public boolean start(Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
    return !owed.any()
        && (reserved || !transfer.isWrite())
        && disk.start(batch, offset, buffer, transfer);
  }

  @Override
  public void flush() throws IOException {
    settle();
    disk.flush();
  }

  @Override
  public boolean startFlush(Batch batch, Transfer flush) {
    return !owed.any() && disk.startFlush(batch, flush);
  }

  @Override
  public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    settleToWrite();
    disk.discard(offset, length, options);
  }

  @Override
  public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    settleToWrite();
    disk.writeZeroes(offset, length, options);
  }

  @Override
  public List<Extent> extents(long offset, long length) throws IOException {
    settle();
    return disk.extents(offset, length);
  }

  @Override
  public void close() throws IOException {
    disk.close();
  }
}
