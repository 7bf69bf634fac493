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
 * Hosts with a path to each head. Each writes numbers to a block of its own, and reads some back.
 * When a path breaks or a head refuses, the host writes the same by another one, as multipath does,
 * and then goes on with higher numbers. {@link HostBlocks} judges what lands.
 */
final class SimulatedHosts {
  private static final byte READ = 0x28;
  private static final byte WRITE = 0x2a;

  /** After so long without an answer a host gives a path up. */
  private static final Duration PATIENCE = Duration.ofSeconds(12);

  /** What the manual asks of initiators: from the end of a path to the next one. */
  private static final Duration RECOVERY = Duration.ofSeconds(5);

  /** For how long an answered ping proves that a path is in use. */
  private static final long LEASE = Duration.ofSeconds(4).toNanos();

  /** For how long a write may wait at a head before it begins. */
  private static final long LONGEST_WAIT = Duration.ofSeconds(25).toNanos();

  private final Simulation simulation;
  private final SplittableRandom random;
  private final List<SimulatedHead> heads;
  private final HostBlocks blocks;
  private final Env env;

  /** By host: by which it writes. */
  private final Path[] paths = new Path[HOSTS];

  /** Hosts that have written of late, and the numbers of the heads by which they did. */
  private final Set<Integer> active = new HashSet<>();

  private final Set<Integer> used = new HashSet<>();

  /**
   * @param heads past and present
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

  /** The array as that head uses it. */
  BlockDevice disk(SimulatedHead head) {
    // paths break more often than by chance while a write waits
    return blocks.disk(head, host -> paths[host].breakOff(below(2000)));
  }

  /** Forgets who has written. */
  void countAnew() {
    active.clear();
    used.clear();
  }

  /** Whether each host has written since, and by how many heads any of them has. */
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

  /** Writes by a path for a while, or as long as it can; returns the next number. */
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

    /** When the last ping was sent that the host has answered, by the head's clock. */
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

    /** False if the host has to take another path. */
    boolean write(int host, long number) {
      ByteBuffer data = ByteBuffer.allocate(SimulatedUnit.BLOCK).putLong(number);
      return ask(cdb(WRITE, host), data).isPresent();
    }

    /** False if the host has to take another path. */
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

    /** The answer, if it comes and is GOOD. */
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
      long end = env.ticker().read() + PATIENCE.toNanos();
      while (!heard.isDone() && !broken && env.ticker().read() - end < 0) {
        sleep(env, Duration.ofMillis(20));
      }
      if (heard.isDone()) {
        return heard.join(); // if it was refused, another path may be used at once
      }
      broken = true;
      sleep(env, RECOVERY);
      return Optional.empty();
    }

    private Optional<ScsiResult> answer(byte[] cdb, @Nullable ByteBuffer data) {
      long arrival = head.env.ticker().read();
      while (!broken && head.env.ticker().read() - arrival < LONGEST_WAIT) {
        ScsiResult result = run(nexus.take(0, cdb), data, new Caller(arrival));
        if (result == null) { // the host has to answer a ping first
          sleep(head.env, Duration.ofMillis(100));
        } else if (!isNews(result)) {
          return Optional.of(result).filter(one -> one.status() == ScsiStatus.GOOD);
        }
      }
      return Optional.empty();
    }

    /** As a portal does: without a thread if that can be. */
    private static @Nullable ScsiResult run(
        ScsiCommand command, @Nullable ByteBuffer data, Patient caller) {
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

    private final class Caller extends Patient {
      private final long arrival;

      Caller(long arrival) {
        this.arrival = arrival;
      }

      @Override
      public long countsFor() {
        return answered + LEASE - head.env.ticker().read();
      }

      @Override
      public long mayWaitFor() {
        return arrival + LONGEST_WAIT - head.env.ticker().read();
      }
    }
  }

  /** Counts on every command until it has ended. */
  private static class Patient implements ScsiCommand.Caller {
    private final CompletableFuture<Optional<ScsiResult>> end = new CompletableFuture<>();

    @Override
    public boolean mayBegin() {
      return countsFor() > 0;
    }

    @Override
    public long countsFor() {
      return LONGEST_WAIT;
    }

    @Override
    public long mayWaitFor() {
      return LONGEST_WAIT;
    }

    @Override
    public void ended(@Nullable ScsiResult result) {
      end.complete(Optional.ofNullable(result));
    }
  }

  /** Sends a command without data for the unit until it is answered without a unit attention. */
  static ScsiResult ask(Nexus nexus, String cdb) {
    byte[] bytes = HexFormat.of().parseHex(cdb.replace(" ", ""));
    ScsiResult result;
    do {
      result = nexus.take(0, bytes).execute(null, new Patient());
    } while (isNews(result));
    return result;
  }

  /** Whether a command was refused with a unit attention, and is to come again. */
  private static boolean isNews(ScsiResult result) {
    ByteBuffer sense = result.sense();
    return sense != null && (sense.get(sense.get(0) >= 0x72 ? 1 : 2) & 0xf) == 6;
  }
}
