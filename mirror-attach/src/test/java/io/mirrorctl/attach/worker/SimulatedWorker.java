package io.mirrorctl.attach.worker;

import com.google.common.base.Ticker;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.client.NonBlockingNbdConnection;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.function.Function;

/**
 * Runs the real data path and log against {@link VolatileCacheNodes} in simulated time. The node
 * executes and answers requests in an order that a seed determines. A kill discards everything but
 * the log's memory file.
 */
final class SimulatedWorker implements AutoCloseable {
  private static final class Killed extends RuntimeException {
    private static final long serialVersionUID = 1L;
  }

  private interface Operation {
    void run() throws DeviceException;
  }

  private final VolatileCacheNodes nodes;
  private final Function<RequestLog, KernelBlockRequestChannel> channels;
  private final Random random;
  private final RequestLogBudget budget;
  private final List<Runnable> backgroundTasks = new ArrayList<>();
  private final List<Operation> network = new ArrayList<>();
  private final List<Operation> heldReplies = new ArrayList<>();
  private final Env env;
  private long nanos;
  private boolean connected;
  private boolean alive;

  final NativeFileDescriptor file;
  RequestLog log;
  RequestForwarder forwarder;
  boolean reachable = true;
  boolean holdReadReplies;
  boolean holdBackgroundTasks;
  int maxRequestBytes = 1 << 20;

  /** The time that passes in a step in which the node has nothing to do. */
  long idleStepNanos = 100_000_000;

  /**
   * If positive, the worker is killed with a probability of one in this number after each
   * transition and system call.
   */
  int killOneIn;

  /** Whether the worker is often killed just before or after it resizes the memory of the log. */
  boolean killWhileResizing;

  /** Whether the channel reports a lack of room instead of an empty queue. */
  boolean kernelNeverEmpty;

  int pings;
  int kills;
  int killsWhileResizing;

  SimulatedWorker(
      VolatileCacheNodes nodes,
      Function<RequestLog, KernelBlockRequestChannel> channels,
      long seed) {
    this(nodes, channels, seed, RequestLogLayout.ELASTIC, new RequestLogBudget(1 << 16));
  }

  SimulatedWorker(
      VolatileCacheNodes nodes,
      Function<RequestLog, KernelBlockRequestChannel> channels,
      long seed,
      RequestLogLayout layout,
      RequestLogBudget budget) {
    this(nodes, channels, seed, () -> RequestLog.create(nodes.durable().length, layout), budget);
  }

  SimulatedWorker(
      VolatileCacheNodes nodes,
      Function<RequestLog, KernelBlockRequestChannel> channels,
      long seed,
      Await.Task<NativeFileDescriptor> newLog,
      RequestLogBudget budget) {
    this.budget = budget;
    this.nodes = nodes;
    this.channels = channels;
    this.random = new Random(seed);
    Env real = Env.system();
    var ticker =
        new Ticker() {
          @Override
          public long read() {
            return nanos;
          }
        };
    this.env = new Env(ticker, real.wallClock(), random, backgroundTasks::add, real.timer());
    try {
      file = newLog.run();
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
    start();
  }

  private void start() {
    if (log != null) {
      log.close();
    }
    try {
      log = RequestLog.open(file.path(), budget, this::maybeKill);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
    forwarder = new RequestForwarder(log, new KillableChannel(channels.apply(log)), 2, env);
    alive = true;
  }

  void kill() {
    alive = false;
    kills++;
    backgroundTasks.clear();
    disconnect();
  }

  /** Ends the connection, as the death of the node does. */
  void loseConnection() {
    disconnect();
    forwarder.onDisconnected(new DeviceException(IoFailure.GONE, "the node has died"));
  }

  private void disconnect() {
    connected = false;
    network.clear();
    heldReplies.clear();
  }

  private void maybeKill() {
    if (killOneIn > 0 && random.nextInt(killOneIn) == 0) {
      throw new Killed();
    }
  }

  private void runBackgroundTask() {
    maybeKillWhileResizing();
    backgroundTasks.removeFirst().run();
    maybeKillWhileResizing();
  }

  private void maybeKillWhileResizing() {
    if (killWhileResizing && random.nextInt(4) == 0) {
      killsWhileResizing++;
      throw new Killed();
    }
  }

  long millis() {
    return env.millis();
  }

  /** Lets time pass without running the worker. */
  void sleep(Duration time) {
    nanos += time.toNanos();
  }

  @Override
  public void close() {
    log.close();
    file.close();
  }

  synchronized void resized(long bytes) {
    forwarder.onResized(bytes);
  }

  synchronized void announceSize() throws IOException {
    forwarder.announceSize();
  }

  /** Runs one turn of the event loop and one action of the node. */
  synchronized void step() {
    try {
      if (!alive) {
        start();
      }
      runIteration();
      if (!backgroundTasks.isEmpty() && !holdBackgroundTasks && random.nextBoolean()) {
        runBackgroundTask();
      }
    } catch (Killed e) {
      kill();
      if (random.nextBoolean()) {
        nodes.die();
      }
    }
  }

  private void runIteration() {
    try {
      if (connected) {
        nodes.checkConnected();
      }
      forwarder.advance(true);
      if (!connected && reachable) {
        nodes.connect();
        connected = true;
        forwarder.onConnected(new Connection());
      }
      if (!holdReadReplies) {
        network.addAll(heldReplies);
        heldReplies.clear();
      }
      if (network.isEmpty()) {
        nanos += idleStepNanos;
      } else {
        network.remove(random.nextInt(network.size())).run();
      }
    } catch (DeviceException e) {
      nanos += (e.failure() == IoFailure.TIMEOUT ? forwarder.timeout() : nodes.stallTime).toNanos();
      disconnect();
      forwarder.onDisconnected(e);
    }
  }

  private final class KillableChannel implements KernelBlockRequestChannel {
    private final KernelBlockRequestChannel real;

    KillableChannel(KernelBlockRequestChannel real) {
      this.real = real;
    }

    @Override
    public ReceiveResult receive(KernelRequest request) {
      ReceiveResult result = real.receive(request);
      maybeKill();
      return kernelNeverEmpty && result == ReceiveResult.NOTHING ? ReceiveResult.NO_ROOM : result;
    }

    @Override
    public boolean reply(KernelRequest request) {
      boolean sent = real.reply(request);
      maybeKill();
      return sent;
    }

    @Override
    public boolean isReceiveStarted(KernelRequest request) {
      return real.isReceiveStarted(request);
    }

    @Override
    public boolean isReplyStarted(KernelRequest request) {
      return real.isReplyStarted(request);
    }

    @Override
    public void growTo(long bytes) throws IOException {
      real.growTo(bytes);
    }
  }

  private final class Connection implements NodeConnection {
    @Override
    public int maxRequestBytes() {
      return maxRequestBytes;
    }

    @Override
    public boolean supportsDurableWrites() {
      return nodes.supportsDurableWrites;
    }

    @Override
    public void read(long offset, ByteBuffer into, NonBlockingNbdConnection.Completion completion) {
      submit(() -> nodes.read(offset, into), completion, heldReplies);
    }

    @Override
    public void write(
        long offset,
        ByteBuffer from,
        boolean durable,
        NonBlockingNbdConnection.Completion completion) {
      submit(
          durable ? () -> nodes.writeDurably(offset, from) : () -> nodes.write(offset, from),
          completion,
          network);
    }

    @Override
    public void writeZeroes(
        long offset,
        int length,
        boolean keepAllocated,
        boolean durable,
        NonBlockingNbdConnection.Completion completion) {
      write(offset, ByteBuffer.allocate(length), durable, completion);
    }

    @Override
    public void flush(NonBlockingNbdConnection.Completion completion) {
      submit(() -> nodes.flush(forwarder.timeout()), completion, network);
    }

    @Override
    public void ping(NonBlockingNbdConnection.Completion completion) {
      submit(() -> pings++, completion, network);
    }

    private void submit(
        Operation operation,
        NonBlockingNbdConnection.Completion completion,
        List<Operation> replies) {
      network.add(() -> {
        try {
          nodes.requestTimeout = forwarder.timeout();
          operation.run();
          replies.add(() -> completion.completed(null));
        } catch (DeviceException e) {
          if (e.failure() == IoFailure.GONE || e.failure() == IoFailure.TIMEOUT) {
            throw e;
          }
          replies.add(() -> completion.completed(e));
        }
      });
    }
  }
}
