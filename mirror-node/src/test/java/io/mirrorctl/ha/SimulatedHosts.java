package io.mirrorctl.ha;

import static io.mirrorctl.ha.HostBlocks.HOSTS;
import static io.mirrorctl.ha.HostBlocks.sleep;

import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.node.targets.SimulatedUnit;
import io.mirrorctl.scsi.Nexus;
import io.mirrorctl.scsi.ScsiCommand;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.HashSet;
import java.util.HexFormat;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.SplittableRandom;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * Simulated hosts with a path to each head. Each host writes sequence numbers to its own block, and
 * reads some of them back. When a path breaks or a head refuses a command, the host retries the
 * write on another path, as multipath does, and then continues with higher numbers. {@link
 * HostBlocks} verifies the writes that reach the disk.
 */
final class SimulatedHosts {
  private static final byte READ = 0x28;
  private static final byte WRITE = 0x2a;

  /** The time without a response after which a host abandons a path. */
  private static final Duration PATH_TIMEOUT = Duration.ofSeconds(12);

  /**
   * The delay between the failure of a path and the use of the next one, as the manual recommends
   * for initiators.
   */
  private static final Duration RECOVERY = Duration.ofSeconds(5);

  /** The time for which a ping response proves that a path is in use. */
  private static final long LEASE = Duration.ofSeconds(4).toNanos();

  /** The maximum time that a write may wait at a head before it starts. */
  private static final long MAX_WAIT = Duration.ofSeconds(25).toNanos();

  private final Simulation simulation;
  private final SplittableRandom random;
  private final List<SimulatedHead> heads;
  private final HostBlocks blocks;
  private final Env env;

  /** For each host, the path through which it writes. */
  private final Path[] paths = new Path[HOSTS];

  /**
   * The hosts that have written recently, and the numbers of the heads through which they wrote.
   */
  private final Set<Integer> active = new HashSet<>();

  private final Set<Integer> used = new HashSet<>();

  /**
   * Creates the hosts.
   *
   * @param heads all past and present heads
   */
  SimulatedHosts(Simulation simulation, List<SimulatedHead> heads, HostBlocks blocks) {
    this.simulation = simulation;
    this.random = simulation.random();
    this.heads = heads;
    this.blocks = blocks;
    this.env = simulation.node("hosts").threadedEnv();
    for (int host = 0; host < HOSTS; host++) {
      int one = host;
      env.io().execute(() -> work(one));
    }
  }

  private Duration below(int millis) {
    return Duration.ofMillis(random.nextInt(millis));
  }

  /** Returns the array as the given head uses it. */
  BlockDevice disk(SimulatedHead head) {
    // Paths break more often while a write is waiting than they would at random.
    return blocks.disk(head, host -> paths[host].breakOff(below(2000)));
  }

  /** Resets the record of which hosts have written. */
  void resetCounts() {
    active.clear();
    used.clear();
  }

  /**
   * Returns whether every host has written since the last reset, through the given number of heads
   * in total.
   */
  boolean haveWritten(int byHeads) {
    return active.size() == HOSTS && used.size() >= byHeads;
  }

  private void work(int host) {
    long number = 1;
    for (int sessions = 1; true; sessions++) {
      List<SimulatedHead> there =
          heads.stream().filter(head -> head.unit != null && !head.isOver()).toList();
      if (!there.isEmpty()) {
        var port = new InitiatorPort("iqn.2026-01.test:host" + host, sessions);
        number = write(host, new Path(there.get(random.nextInt(there.size())), port), number);
      }
      sleep(env, below(500));
    }
  }

  /** Writes through a path for a while or until it fails, and returns the next sequence number. */
  private long write(int host, Path path, long first) {
    paths[host] = path;
    if (!blocks.isCalm() && random.nextInt(3) == 0) {
      path.breakOff(below(15_000));
    }
    long number = first;
    int writes = random.nextInt(1, 50);
    while (number < first + writes && path.write(host, number)) {
      blocks.acknowledged(host, number++);
      active.add(host);
      used.add(path.head.number);
      if (random.nextInt(4) == 0 && !path.readsBack(host)) {
        break;
      }
      sleep(env, below(200));
    }
    path.broken = true;
    return number;
  }

  /** A session at a head. */
  private final class Path {
    private final SimulatedHead head;
    private final Nexus nexus;
    private boolean broken;

    /** The time, by the head's clock, at which the last ping that the host answered was sent. */
    private long answered;

    Path(SimulatedHead head, InitiatorPort port) {
      this.head = head;
      this.nexus = head.unit.target().connect(port, head.number);
      this.answered = head.env.ticker().read();
      head.env.io().execute(this::ping);
    }

    void breakOff(Duration after) {
      simulation.after(after, () -> broken = true);
    }

    private void ping() {
      while (!broken) {
        long sent = head.env.ticker().read();
        simulation.after(below(5), () -> answered = broken ? answered : sent);
        sleep(head.env, Duration.ofSeconds(1));
      }
      nexus.close();
    }

    /** Writes a number, and returns false if the host must switch to another path. */
    boolean write(int host, long number) {
      ByteBuffer data = ByteBuffer.allocate(SimulatedUnit.BLOCK).putLong(number);
      return ask(cdb(WRITE, host), data).isPresent();
    }

    /** Reads the host's block back, and returns false if the host must switch to another path. */
    boolean readsBack(int host) {
      Optional<ScsiResult> result = ask(cdb(READ, host), null);
      result.ifPresent(read -> {
        long found = read.data().getLong(read.data().position());
        read.release();
        blocks.wasRead(host, found);
      });
      return result.isPresent();
    }

    private static byte[] cdb(byte opcode, int host) {
      return ByteBuffer.allocate(16).put(opcode).putInt(2, host).putShort(7, (short) 1).array();
    }

    /** Sends a command, and returns the response if one arrives with status GOOD. */
    private Optional<ScsiResult> ask(byte[] cdb, @Nullable ByteBuffer data) {
      var heard = new CompletableFuture<Optional<ScsiResult>>();
      head.env
          .io()
          .execute(() -> {
            Optional<ScsiResult> done = answer(cdb, data);
            if (!broken && head.gates.hasLease()) {
              heard.complete(done);
            }
          });
      long end = env.ticker().read() + PATH_TIMEOUT.toNanos();
      while (!heard.isDone() && !broken && env.ticker().read() - end < 0) {
        sleep(env, Duration.ofMillis(20));
      }
      if (heard.isDone()) {
        return heard.join(); // If the command was refused, another path may be used immediately.
      }
      broken = true;
      sleep(env, RECOVERY);
      return Optional.empty();
    }

    private Optional<ScsiResult> answer(byte[] cdb, @Nullable ByteBuffer data) {
      long arrival = head.env.ticker().read();
      while (!broken && head.env.ticker().read() - arrival < MAX_WAIT) {
        ScsiResult result = run(nexus.accept(0, cdb), data, new Caller(arrival));
        if (result == null) { // The host must respond to a ping first.
          sleep(head.env, Duration.ofMillis(100));
        } else if (!isUnitAttention(result)) {
          return Optional.of(result).filter(one -> one.status() == ScsiStatus.GOOD);
        }
      }
      return Optional.empty();
    }

    /** Executes a command as a portal does, without a thread if possible. */
    private static @Nullable ScsiResult run(
        ScsiCommand command, @Nullable ByteBuffer data, WaitingCaller caller) {
      Batch batch = Batch.withoutFiles();
      if (command.start(batch, rewound(data), caller)) {
        batch.submit();
        Optional<ScsiResult> result = caller.end.join();
        if (result.isPresent()) {
          return result.get();
        }
      }
      return command.execute(rewound(data), caller);
    }

    private static @Nullable ByteBuffer rewound(@Nullable ByteBuffer data) {
      return data == null ? null : data.duplicate().clear();
    }

    private final class Caller extends WaitingCaller {
      private final long arrival;

      Caller(long arrival) {
        this.arrival = arrival;
      }

      @Override
      public long remainingValidityNanos() {
        return answered + LEASE - head.env.ticker().read();
      }

      @Override
      public long maxWaitNanos() {
        return arrival + MAX_WAIT - head.env.ticker().read();
      }
    }
  }

  /** A caller that never abandons a command. */
  private static class WaitingCaller implements ScsiCommand.Caller {
    private final CompletableFuture<Optional<ScsiResult>> end = new CompletableFuture<>();

    @Override
    public boolean mayBegin() {
      return remainingValidityNanos() > 0;
    }

    @Override
    public long remainingValidityNanos() {
      return MAX_WAIT;
    }

    @Override
    public long maxWaitNanos() {
      return MAX_WAIT;
    }

    @Override
    public void onEnded(@Nullable ScsiResult result) {
      end.complete(Optional.ofNullable(result));
    }
  }

  /**
   * Sends a command without data to the unit, retrying until the response is not a unit attention.
   */
  static ScsiResult ask(Nexus nexus, String cdb) {
    byte[] bytes = HexFormat.of().parseHex(cdb.replace(" ", ""));
    ScsiResult result;
    do {
      result = nexus.accept(0, bytes).execute(null, new WaitingCaller());
    } while (isUnitAttention(result));
    return result;
  }

  /** Returns whether a command was rejected with a unit attention and must be retried. */
  private static boolean isUnitAttention(ScsiResult result) {
    ByteBuffer sense = result.sense();
    return sense != null && (sense.get(sense.get(0) >= 0x72 ? 1 : 2) & 0xf) == 6;
  }
}
