package io.mirrorctl.ha.link;

import com.google.errorprone.annotations.FormatMethod;
import com.google.errorprone.annotations.FormatString;
import io.mirrorctl.core.block.ClientLivenessCheck;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.DualClockTimestamp;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.ha.ScsiCommandForwarder;
import io.mirrorctl.net.ConnectionInputBuffer;
import io.mirrorctl.scsi.LogicalUnit;
import io.mirrorctl.scsi.LogicalUnitProperties;
import io.mirrorctl.scsi.LunMasterCommandForwarder.ForwardedCommand;
import io.mirrorctl.scsi.Nexus;
import io.mirrorctl.scsi.ScsiCommand;
import io.mirrorctl.scsi.ScsiTarget;
import io.mirrorctl.scsi.TwoHeads;
import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.protocol.TargetPort;
import io.mirrorctl.scsi.state.LunRecordAccessor;
import io.mirrorctl.scsi.state.NexusSession;
import io.mirrorctl.scsi.state.NoOpLunStore;
import io.mirrorctl.scsi.state.Registrant;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.time.Duration;
import java.util.Optional;
import java.util.Set;
import java.util.SplittableRandom;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.locks.ReentrantLock;
import org.jspecify.annotations.Nullable;

/**
 * A seeded simulation of two heads in proxy mode. Each initiator writes to its own block through
 * the head that is not the master. When that path breaks or returns BUSY, the initiator repeats the
 * write through the master, as multipath does, and then writes newer data. Some initiators abandon
 * only the write and keep the path. The interlink is delayed and cut, and the heads and the array
 * stall at times. The simulation throws an exception if old data overwrites newer data.
 */
final class ProxySimulation {
  private static final String TARGET = "iqn.2026-01.test:disks";
  private static final int INITIATORS = 4;
  private static final int BLOCK = 4096;
  private static final Duration RUN_DURATION = Duration.ofMinutes(3);

  /**
   * The delay that the manual requires of initiators between the failure of one path and the use of
   * the next.
   */
  private static final Duration RECOVERY = Duration.ofSeconds(5);

  /** How long an answered ping proves that a path is in use. */
  private static final long LEASE = Duration.ofSeconds(4).toNanos();

  private static final Duration PATH_TIMEOUT = Duration.ofSeconds(12);

  /** The timeout after which an initiator abandons a single command but keeps the path. */
  private static final Duration COMMAND_TIMEOUT = Duration.ofSeconds(30);

  /** The maximum time that a write may wait before it starts. */
  private static final long MAX_WAIT = Duration.ofSeconds(25).toNanos();

  private final Simulation simulation;
  private final SplittableRandom random;
  private final SimulatedNode master;
  private final SimulatedNode slave;
  private final Env host;
  private final Env atMaster;
  private final Env atSlave;
  private final ScsiTarget target = new ScsiTarget(TARGET, 1);
  private final ScsiCommandForwarder toSlave;
  private final ScsiCommandForwarder toMaster;
  private final long[] acknowledged = new long[INITIATORS];
  private final long[] written = new long[INITIATORS];
  private @Nullable SimulatedWire wire;
  private int ends;
  private boolean ending;

  /** The time, by the master's clock, until which the array starts no requests. */
  private long stalledUntil;

  /** The number of writes that took each path. */
  private int proxied;

  private int direct;

  ProxySimulation(long seed) {
    simulation = new Simulation(seed);
    random = simulation.random();
    master = simulation.node("master");
    slave = simulation.node("slave");
    master.drift(random.nextInt(-2000, 2000));
    slave.drift(random.nextInt(-2000, 2000));
    atMaster = master.threadedEnv();
    atSlave = slave.threadedEnv();
    stalledUntil = atMaster.ticker().read();
    host = simulation.node("host").threadedEnv();
    toSlave = new ScsiCommandForwarder(_ -> Optional.of(target), atMaster);
    toMaster = new ScsiCommandForwarder(_ -> Optional.empty(), atSlave);
  }

  void run() throws IOException {
    var properties =
        new LogicalUnitProperties(new UUID(1, 2), "data", BLOCK, BLOCK, false, false, false);
    var state = LunRecordAccessor.open(new NoOpLunStore(), 1, atMaster);
    target.map(
        0,
        new LogicalUnit(
            new OrderedDisk(),
            properties,
            state,
            new TwoHeads(AccessState.NON_OPTIMIZED),
            atMaster));
    connect();
    for (int initiator = 0; initiator < INITIATORS; initiator++) {
      int number = initiator;
      host.io().execute(() -> work(number));
    }
    simulation.after(Duration.ofSeconds(5), this::scheduleFaults);
    simulation.run(RUN_DURATION);
    ending = true;
    if (proxied == 0 || direct == 0) {
      throw new AssertionError("%d writes by proxy, %d by the master".formatted(proxied, direct));
    }
  }

  /** Ends the run if the condition is false, whichever thread detects that. */
  @FormatMethod
  private void check(boolean holds, @FormatString String message, Object... args) {
    if (!holds) {
      var found = new AssertionError("%s: %s".formatted(simulation, message.formatted(args)));
      simulation.after(
          Duration.ZERO,
          () -> {
            throw found;
          });
    }
  }

  private Duration randomDelay(int millis) {
    return Duration.ofMillis(random.nextInt(millis));
  }

  private void sleep(Env env, int maxMillis) {
    try {
      env.sleep(randomDelay(maxMillis));
    } catch (InterruptedException e) {
      throw new AssertionError(e);
    }
  }

  private void scheduleFaults() {
    if (!isStalled()) { // Otherwise no write would wait there for long.
      injectFault(random.nextInt(6));
    }
    simulation.after(Duration.ofSeconds(1).plus(randomDelay(9000)), this::scheduleFaults);
  }

  private void injectFault(int fault) {
    switch (fault) {
      case 0, 1 -> wire.hold(randomDelay(4000));
      case 2 -> wire.first.abort();
      case 3 -> pause(master);
      case 4 -> stalledUntil = atMaster.ticker().read() + Duration.ofSeconds(35).toNanos();
      default -> pause(slave);
    }
  }

  private boolean isStalled() {
    return atMaster.ticker().read() - stalledUntil < 0;
  }

  private void pause(SimulatedNode node) {
    node.pause();
    simulation.after(randomDelay(9000), node::resume);
  }

  // ---- Heads

  /**
   * Reconnects as the interlink does, after both heads have noticed the end of the previous
   * connection.
   */
  private void connect() {
    wire = new SimulatedWire(simulation);
    ends = 0;
    atMaster.io().execute(() -> serve(atMaster, wire.first, 2, toSlave));
    atSlave.io().execute(() -> serve(atSlave, wire.second, 1, toMaster));
  }

  private void serve(Env env, SimulatedWire.End end, int other, ScsiCommandForwarder proxy) {
    sleep(env, 500); // This makes the heads ping each other at different times.
    var memory =
        ByteBuffer.allocate(2 * InterlinkFrameHeader.MAX_BYTES).order(ByteOrder.LITTLE_ENDIAN);
    var now = DualClockTimestamp.now(env.ticker(), env.wallClock());
    var peer = TestHead.peer(other);
    // If this is false, the other head runs an earlier release.
    boolean isNew = env.random().nextBoolean();
    var session =
        new InterlinkSession(
            env, end, new ConnectionInputBuffer(end, memory), peer, proxy, now, isNew);
    var checks =
        env.repeat("look", Duration.ofMillis(100), () -> session.check(env.ticker().read()));
    session.run();
    checks.cancel(false);
    simulation.after(
        randomDelay(500),
        () -> {
          if (++ends == 2) {
            connect();
          }
        });
  }

  /**
   * The master's array. Some writes are delayed before they lock their range, and other writes then
   * wait for them.
   */
  private final class OrderedDisk extends ForwardingDevice {
    private final ReentrantLock[] ranges = new ReentrantLock[INITIATORS];

    OrderedDisk() {
      super(new SimDisk("data", 1 << 20, BLOCK));
      for (int i = 0; i < ranges.length; i++) {
        ranges[i] = new ReentrantLock(true);
      }
    }

    @Override
    public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
      int initiator = (int) (offset / BLOCK);
      while (isStalled()) {
        sleep(atMaster, 1000);
      }
      sleep(atMaster, random.nextInt(5) == 0 ? 12_000 : 10);
      ranges[initiator].lock();
      try {
        ClientLivenessCheck.check();
        sleep(atMaster, 10);
        long number = from.getLong(from.position());
        check(
            number >= acknowledged[initiator],
            "write %d of initiator %d lands behind %d",
            number,
            initiator,
            acknowledged[initiator]);
        written[initiator] = number;
        super.write(offset, from, options);
      } finally {
        ranges[initiator].unlock();
      }
    }
  }

  // ---- Initiators

  /** A session at the head that is not the master. */
  private final class Path {
    private final NexusSession session;
    private boolean broken;

    /** Whether the initiator has stopped using the path but still answers pings. */
    private boolean idle;

    /**
     * The time, by that head's clock, at which the last ping that the initiator answered was sent.
     */
    private long answered = atSlave.ticker().read();

    Path(int initiator, long number) {
      var port = new InitiatorPort("iqn.2026-01.test:host" + initiator, number);
      session = new NexusSession(new Registrant(port, new TargetPort(TARGET, 2)), 12, number);
      atSlave.io().execute(this::ping);
    }

    private void ping() {
      try {
        while (!broken && !ending) {
          long sent = atSlave.ticker().read();
          simulation.after(randomDelay(5), () -> answered = broken ? answered : sent);
          atSlave.sleep(Duration.ofSeconds(1));
        }
      } catch (InterruptedException e) {
        throw new AssertionError(e);
      }
    }
  }

  private void work(int initiator) {
    long number = 0;
    long sessions = 0;
    try {
      while (!ending) {
        var path = new Path(initiator, ++sessions);
        if (random.nextBoolean()) {
          simulation.after(randomDelay(15_000), () -> path.broken = true);
        }
        while (write(path, initiator, ++number)) {
          acknowledge(initiator, number);
          proxied++;
        }
        path.broken = !path.idle;
        for (int i = 0; i < 3; i++) { // Repeat the same write, and then send newer ones.
          writeDirectly(initiator, number + i);
          acknowledge(initiator, number + i);
          direct++;
        }
        number += 2;
        host.sleep(randomDelay(1000));
      }
    } catch (InterruptedException | ExecutionException e) {
      throw new AssertionError(e);
    }
  }

  private void acknowledge(int initiator, long number) {
    check(written[initiator] == number, "write %d of initiator %d is lost", number, initiator);
    acknowledged[initiator] = number;
  }

  /**
   * Writes through the head that is not the master. Returns false if the initiator has to switch to
   * the master.
   */
  private boolean write(Path path, int initiator, long number)
      throws InterruptedException, ExecutionException {
    var answer = new CompletableFuture<Boolean>();
    atSlave.io().execute(() -> answer.complete(forwardWrite(path, initiator, number)));
    var heard = new CompletableFuture<Boolean>();
    var _ = answer.thenAccept(done -> heard.complete(done && !path.broken));
    boolean keepsPath = random.nextBoolean();
    Duration timeout = keepsPath ? COMMAND_TIMEOUT : PATH_TIMEOUT;
    long end = host.ticker().read() + timeout.toNanos();
    while (!heard.isDone() && !path.broken && host.ticker().read() - end < 0) {
      host.sleep(Duration.ofMillis(20));
    }
    if (heard.isDone() && !path.broken) {
      return heard.get(); // After BUSY, the initiator immediately continues on the other path.
    }
    if (keepsPath && !path.broken) {
      path.idle = true;
      return false;
    }
    path.broken = true;
    host.sleep(RECOVERY);
    return false;
  }

  private static byte[] cdb(int initiator) {
    return ByteBuffer.allocate(16)
        .put((byte) 0x2a)
        .put((byte) 0)
        .putInt(initiator)
        .put((byte) 0)
        .putShort((short) 1)
        .array();
  }

  private static ByteBuffer data(long number) {
    return ByteBuffer.allocate(BLOCK).putLong(number).rewind();
  }

  private boolean forwardWrite(Path path, int initiator, long number) {
    long arrival = atSlave.ticker().read();
    try {
      while (true) {
        var forwarded = new Write(path, cdb(initiator), data(number), arrival);
        if (forwarded.maxWaitNanos() <= 0) {
          return false;
        }
        if (forwarded.remainingValidityNanos() <= 0) {
          atSlave.sleep(Duration.ofMillis(100));
          if (path.broken) {
            return false;
          }
          continue;
        }
        ScsiResult result = toMaster.execute(forwarded);
        // A check condition here is a unit attention.
        boolean again = result == null || result.status() == ScsiStatus.CHECK_CONDITION;
        if (!again) {
          return result.status() == ScsiStatus.GOOD;
        }
      }
    } catch (IOException e) {
      return false;
    } catch (InterruptedException e) {
      throw new AssertionError(e);
    }
  }

  private void writeDirectly(int initiator, long number)
      throws InterruptedException, ExecutionException {
    var done = new CompletableFuture<Void>();
    atMaster
        .io()
        .execute(() -> {
          var port = new InitiatorPort("iqn.2026-01.test:host" + initiator, 0);
          try (Nexus nexus = target.connect(port, 1)) {
            ScsiStatus status;
            do {
              status =
                  nexus
                      .accept(0, cdb(initiator))
                      .execute(data(number), new UntimedCaller())
                      .status();
            } while (status != ScsiStatus.GOOD);
            done.complete(null);
          }
        });
    done.get();
  }

  private static final class UntimedCaller implements ScsiCommand.Caller {
    @Override
    public boolean mayBegin() {
      return true;
    }

    @Override
    public long remainingValidityNanos() {
      return Long.MAX_VALUE;
    }

    @Override
    public long maxWaitNanos() {
      return Long.MAX_VALUE;
    }

    @Override
    public void onEnded(@Nullable ScsiResult result) {
      throw new AssertionError("executed commands end by returning");
    }
  }

  private final class Write implements ForwardedCommand {
    private final Path path;
    private final byte[] cdb;
    private final ByteBuffer data;
    private final long arrival;

    Write(Path path, byte[] cdb, ByteBuffer data, long arrival) {
      this.path = path;
      this.cdb = cdb;
      this.data = data;
      this.arrival = arrival;
    }

    @Override
    public NexusSession session() {
      return path.session;
    }

    @Override
    public UUID unit() {
      return new UUID(1, 2);
    }

    @Override
    public byte[] cdb() {
      return cdb;
    }

    /** Behaves like a head of an earlier release. */
    @Override
    public long version() {
      return 0;
    }

    @Override
    public ByteBuffer data() {
      return data;
    }

    @Override
    public int dataInLength() {
      return 0;
    }

    @Override
    public boolean modifies() {
      return true;
    }

    @Override
    public long remainingValidityNanos() {
      return path.answered + LEASE - atSlave.ticker().read();
    }

    @Override
    public long maxWaitNanos() {
      return arrival + MAX_WAIT - atSlave.ticker().read();
    }

    @Override
    public boolean isAborted() {
      return false;
    }

    @Override
    public void onCapacityReported(long blocks) {}

    @Override
    public void onEnded(@Nullable ScsiResult result) {
      throw new AssertionError("executed commands end by returning");
    }

    @Override
    public void onFailed(DeviceException cause) {
      throw new AssertionError("executed commands end by returning");
    }
  }
}
