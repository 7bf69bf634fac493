package io.mirrorctl.cli.attach;

import io.mirrorctl.cli.attach.CurrentNode.NodeConnection;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.VolatileDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.AttachLock;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.OptionalLong;
import java.util.Set;
import java.util.function.Consumer;
import java.util.function.LongSupplier;

/**
 * Finds the next node by which an array can be reached when one is lost, and gives it first what
 * may be lost with that one.
 *
 * <p>Threading: one search at a time.
 */
final class NodeSearch {
  private static final System.Logger LOG = System.getLogger(NodeSearch.class.getName());

  private final String name;
  private final List<ArrayLink.Way> ways;
  private final CurrentNode current;
  private final LongSupplier bytes;
  private final UnflushedData unflushed;
  private final Consumer<ArrayLink.State> changed;
  private final Duration patience;
  private final Env env;

  /**
   * @param bytes that the array has at least
   * @param changed called with what requests wait for, and when they continue
   * @param patience how long it is tried to write something again that the array refuses
   */
  NodeSearch(
      String name,
      List<ArrayLink.Way> ways,
      CurrentNode current,
      LongSupplier bytes,
      UnflushedData unflushed,
      Consumer<ArrayLink.State> changed,
      Duration patience,
      Env env) {
    this.name = name;
    this.ways = ways;
    this.current = current;
    this.bytes = bytes;
    this.unflushed = unflushed;
    this.changed = changed;
    this.patience = patience;
    this.env = env;
  }

  /**
   * Returns when a node was found, or the link has ended, as it does if this host is not let in any
   * more.
   *
   * @param from the lost one
   */
  void run(NodeConnection from, IOException why) {
    var pause = new GrowingPause(env);
    boolean over = false;
    do {
      try {
        pause.take(); // none at first
        search(from, why);
        over = true;
      } catch (InterruptedException | RuntimeException | Error e) {
        // there may be no memory to log something; requests wait, so it begins again
      }
    } while (!over && !current.hasEnded());
  }

  private void search(NodeConnection from, IOException why) throws InterruptedException {
    String trouble = String.valueOf(why.getMessage());
    LOG.log(Level.WARNING, "{0}: {1} is lost: {2}", name, ways.get(from.way()), trouble);
    tell(from.way(), trouble);
    closeQuietly(from.device());
    Set<String> logged = new HashSet<>(Set.of(trouble)); // it must not grow while nodes are away
    var pause = new GrowingPause(env);
    OptionalLong refusedSince = OptionalLong.empty();
    var probes = new NodeProbes(ways.size(), from.way() + 1, index -> ways.get(index).probe(), env);
    while (!current.hasEnded()) {
      NodeProbes.Result probe = probes.next();
      int way = probe.node();
      ArrayLink.Way next = ways.get(way % ways.size());
      long time = env.ticker().read();
      boolean patient = time - refusedSince.orElse(time) < patience.toNanos();
      try {
        probe.check();
        VolatileDevice device = next.connect(true);
        if (isTaken(new NodeConnection(device, way % ways.size()), patient)) {
          return;
        }
      } catch (IOException | RuntimeException | OutOfMemoryError e) { // no thread, say
        if (e instanceof RefusedException && refusedSince.isEmpty()) {
          refusedSince = OptionalLong.of(time);
        }
        String now = String.valueOf(e.getMessage());
        if (!now.equals(trouble)) {
          trouble = now;
          tell(from.way(), trouble);
        }
        if (trouble.contains(AttachLock.FOR_GOOD)) {
          LOG.log(Level.ERROR, "{0}: requests fail from now on: {1}", name, trouble);
          NodeConnection _ = current.end(trouble);
          return;
        }
        if (logged.add(trouble)) {
          LOG.log(Level.INFO, "{0}: cannot go on yet: {1}", name, trouble);
        }
      }
      try {
        pause.take();
      } catch (InterruptedException e) {
        // nobody has a reason for that, and requests wait
      }
    }
  }

  /** The array is there and does not take what it took before. */
  private static final class RefusedException extends IOException {
    private static final long serialVersionUID = 1L;

    RefusedException(IOException cause) {
      super(cause.getMessage(), cause);
    }
  }

  /**
   * Goes on by a new connection: first with what may be lost.
   *
   * @param patient whether to go on only when the array has taken all of that which it had not
   *     refused before; else each flush tries again, and fails while any is refused
   */
  private boolean isTaken(NodeConnection next, boolean patient) throws IOException {
    boolean taken = false;
    WrittenAgain again;
    try {
      checkSame(next.device());
      checkAnswers(next.device());
      again = WrittenAgain.to(next.device(), unflushed);
      if (patient && again.isWorse()) {
        throw new RefusedException(again.refusal());
      }
      taken = current.goOn(next, again);
    } finally {
      if (!taken) {
        closeQuietly(next.device());
      }
    }
    if (taken) {
      sayTaken(next, again);
    }
    return taken;
  }

  private void sayTaken(NodeConnection next, WrittenAgain again) {
    try {
      tell(next.way(), "");
      LOG.log(
          Level.WARNING,
          "{0}: goes on by {1}; {2} bytes were written again{3}",
          name,
          ways.get(next.way()),
          again.bytes(),
          again.refusal() == null
              ? ""
              : ", and the array refuses some: " + again.refusal().getMessage());
    } catch (RuntimeException | Error e) {
      // requests are under way: to search on would write older data over theirs
    }
  }

  /** Whatever becomes of that, requests wait for a node or are under way by the new one. */
  private void tell(int way, String trouble) {
    try {
      changed.accept(new ArrayLink.State(ways.get(way).toString(), trouble));
    } catch (RuntimeException | OutOfMemoryError e) {
      LOG.log(Level.WARNING, name, e);
    }
  }

  /** Only the size is compared: {@link NodeWay.SameArray} knows whether it is the same array. */
  private void checkSame(BlockDevice device) throws DeviceException {
    long before = bytes.getAsLong();
    if (device.sizeBytes() < before) {
      throw new DeviceException(
          IoFailure.OTHER,
          "it has %d bytes there, and had %d; detach it and attach it anew"
              .formatted(device.sizeBytes(), before));
    }
  }

  /**
   * The node may be there without its disks; then requests wait for them here. Reads somewhere else
   * each time, as a disk may take too long at one place.
   */
  private void checkAnswers(BlockDevice device) throws IOException {
    int block = device.blockSizes().minimum();
    try {
      device.read(
          env.random().nextLong(bytes.getAsLong() / block) * block, ByteBuffer.allocate(block));
    } catch (IOException e) {
      if (ArrayLink.isOver(e)) {
        throw e;
      } // other errors are left to the clients that read there
    }
  }

  private static void closeQuietly(BlockDevice device) {
    try {
      device.close();
    } catch (IOException | RuntimeException | OutOfMemoryError e) {
      LOG.log(Level.DEBUG, "closing a lost connection", e);
    }
  }
}
