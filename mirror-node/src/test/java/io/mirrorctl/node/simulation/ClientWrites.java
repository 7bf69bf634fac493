package io.mirrorctl.node.simulation;

import com.google.common.base.Suppliers;
import io.mirrorctl.core.array.internal.io.DamagedDataException;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.dlm.lock.Standing;
import io.mirrorctl.nbd.server.SimulatedSession;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;
import java.util.stream.Stream;

/**
 * Follows the writes of attached clients from a node's export to the member files, so that a
 * checker sees the moment at which each copy takes effect. A disk server executes such a write
 * independently of the node: also after the node was paused or killed, or has given up waiting.
 * Only fencing stops it.
 */
public final class ClientWrites {

  /** The number of blocks, beginning with block 1, that only attached clients write. */
  static final int BLOCKS = 8;

  /** The maximum time for which the write of a killed node stays in the network. */
  private static final Duration MAX_LATENESS = Duration.ofSeconds(60);

  /**
   * A write that a node is executing.
   *
   * @param diskDelay the time that the disk servers need for it, beyond the usual
   * @param onEffect runs whenever the write changes a member of the array
   */
  record Write(SimulatedSession session, Duration diskDelay, Runnable onEffect) {}

  private final SimulatedVolumes world;
  private final Map<Long, Write> writesByValue = new HashMap<>();
  private final Set<UUID> attachedArrays = new HashSet<>();

  /** Whether each incarnation that has admitted a client is fenced. */
  private final Map<Standing, Boolean> fenced = new LinkedHashMap<>();

  private final Supplier<Env> servers;

  ClientWrites(SimulatedVolumes world) {
    this.world = world;
    this.servers = Suppliers.memoize(() -> world.simulation().node("disk servers").threadedEnv());
  }

  /** Keeps the operator's own writes out of the blocks that the clients of an array use. */
  public void reserveBlocks(UUID array) {
    attachedArrays.add(array);
  }

  boolean isReserved(UUID array, long block) {
    return attachedArrays.contains(array) && block >= 1 && block <= BLOCKS;
  }

  /**
   * Writes a new value durably, on a thread of the session's node.
   *
   * @param slot selects the block; clients that may write concurrently need different slots
   */
  public void write(
      SimulatedSession session, BlockDevice device, int slot, Duration diskDelay, Runnable onEffect)
      throws IOException {
    long value = world.nextValue();
    writesByValue.put(value, new Write(session, diskDelay, onEffect));
    try {
      world.write(session.array().uuid(), device, block(slot), value);
    } finally {
      writesByValue.remove(value);
    }
  }

  /** Returns whether a node is still waiting for a write to the array that a fault delays. */
  public boolean hasDelayedWrite(UUID array) {
    return writesByValue.values().stream()
        .filter(write -> write.diskDelay().isPositive())
        .map(Write::session)
        .anyMatch(session ->
            session.array().uuid().equals(array) && !session.node().process().isKilled());
  }

  /** Reads the block of a slot, and fails the run if an acknowledged write is missing. */
  public void verify(SimulatedSession session, BlockDevice device, int slot) throws IOException {
    long offset = block(slot) * SimulatedVolumes.BLOCK;
    long acknowledged = world.acknowledgedValues(session.array().uuid()).getOrDefault(offset, 0L);
    ByteBuffer data = ByteBuffer.allocate(SimulatedVolumes.BLOCK);
    read(device, offset, data);
    Invariant.check(data.getLong(0) >= acknowledged, "%s reads stale data", session.client());
  }

  /** Reads from a volume, and fails the run on damage, which no simulated fault causes. */
  static void read(BlockDevice device, long offset, ByteBuffer into) throws IOException {
    try {
      device.read(offset, into);
    } catch (DamagedDataException e) {
      throw new AssertionError("I14: no fault explains the error " + e, e);
    }
  }

  private static long block(int slot) {
    return 1L + Objects.checkIndex(slot, BLOCKS);
  }

  /** Returns whether the disk servers refuse the incarnation that has admitted a session. */
  public boolean isFenced(SimulatedSession session) {
    Standing incarnation = session.array().shared().orElseThrow().lockspaceContext().standing();
    fenced.putIfAbsent(incarnation, false);
    noteFences();
    return fenced.get(incarnation);
  }

  /** Remembers the current fences, which outlast the nodes that know of them. */
  public void noteFences() {
    fenced.replaceAll((one, known) -> known || world.hasDeparted(one.incarnation()));
  }

  /** Fences every incarnation, as a disk server does when another cluster takes it over. */
  void fenceAll() {
    fenced.replaceAll((_, _) -> true);
  }

  /** Returns the client's write to which a node's request belongs, if there is one. */
  Optional<Write> find(PoolCaller sender, long offset, byte[] data) {
    return offset < SimulatedVolumes.DATA_OFFSET || data.length != SimulatedVolumes.BLOCK
        ? Optional.empty()
        : Optional.ofNullable(writesByValue.get(ByteBuffer.wrap(data).getLong()))
            .filter(write -> write.session().node().equals(sender.node()));
  }

  /** Sends a write to the server of a file, which executes {@code effect} unless it is fenced. */
  CompletableFuture<?> send(
      Write write,
      PoolCaller sender,
      SimulatedPool pool,
      SimulatedPoolFile file,
      Await.Task<?> effect) {
    return Await.start(
        servers.get().io(),
        () -> {
          sender.node().sleep(below(Duration.ofMillis(20)).plus(write.diskDelay()));
          if (sender.node().process().isKilled()) {
            sender.node().sleep(below(MAX_LATENESS));
          }
          pool.travel(sender);
          if (isFenced(write.session()) || !pool.serves(file)) {
            throw new DeviceException(IoFailure.GONE, pool.label() + " is unreachable");
          }
          try {
            write.onEffect().run();
          } catch (AssertionError violation) {
            if (!hasFailed(write.session().array().uuid(), file)) {
              world.simulation().fail(violation);
            }
          }
          return effect.run();
        });
  }

  /** Returns whether the array has recorded that a file's data must not be read any more. */
  private boolean hasFailed(UUID array, SimulatedPoolFile file) {
    Stream<Superblock> all =
        world.pools().stream()
            .flatMap(pool -> pool.disk().files().values().stream())
            .flatMap(one -> superblock(one).stream())
            .filter(one -> one.setUuid().equals(array));
    int number = superblock(file).orElseThrow().devNumber();
    int role = Superblock.freshest(all).orElseThrow().roleOf(number);
    return role == Superblock.ROLE_FAULTY || role == Superblock.ROLE_SPARE;
  }

  private static Optional<Superblock> superblock(SimulatedPoolFile file) {
    try {
      return MemberMetadata.readSuperblock(file.local()).examinable();
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  private Duration below(Duration limit) {
    return Duration.ofNanos(world.simulation().randomBetween(0, limit.toNanos()));
  }
}
