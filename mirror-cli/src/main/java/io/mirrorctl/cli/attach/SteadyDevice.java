package io.mirrorctl.cli.attach;

import com.google.common.collect.Sets;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.EnumSet;
import java.util.List;
import java.util.Set;
import java.util.function.Consumer;

/**
 * An array, accessed through one of several nodes at a time. When the connection to that node is
 * lost, requests wait, then continue through the next node that admits this client, or through the
 * same one when it is back.
 *
 * <p>Unflushed writes may be lost with a node, or with its host's power. So up to 32 MiB of them
 * are kept in memory ({@link UnflushedChanges}), and are sent again through the next node before
 * any other request; of bytes that were written twice only the newest. Requests without an answer
 * follow. None of these writes overwrites newer data, because a node admits this client only when
 * nothing from its earlier connections is in flight on any node, and no other client has written
 * since ({@link io.mirrorctl.nbd.AttachLock}).
 *
 * <p>Reads return the kept data, as the disks may have lost it before a flush has reported that.
 *
 * <p>If the array refuses some of these writes for a minute, or a disk takes longer than {@link
 * ArrayLink#ANSWERING} for one, other requests continue without it. Each flush sends it again, and
 * fails as long as any of it is refused.
 *
 * <p>Any request that ends each connection by its slowness fails after a minute: a sector may be
 * unreadable. Flushes do not, and get twice the time at each attempt ({@link ArrayLink}).
 *
 * <p>Threading: any thread. Requests wait without limit, until {@link #close}.
 */
final class SteadyDevice implements BlockDevice {
  /** Disks that were away may answer with errors until then. */
  private static final Duration REFUSED = Duration.ofMinutes(1);

  private static final byte[] DURABLE = {};

  private final String name;
  private final ArrayLink link;
  private final UnflushedData unflushed;
  private final UnflushedChanges changes;
  private final BlockSizes sizes;
  private final Set<DeviceFeature> features;

  private SteadyDevice(String name, ArrayLink link, UnflushedData unflushed) {
    this.name = name;
    this.link = link;
    this.unflushed = unflushed;
    this.changes = new UnflushedChanges(link, unflushed);
    BlockDevice first = link.first();
    this.sizes = first.blockSizes();
    this.features =
        Sets.union(first.features(), Set.of(DeviceFeature.SHARED_FLUSH)).immutableCopy();
  }

  /**
   * Connects by the first way that leads there.
   *
   * @param ways in the order in which they are tried; not empty
   * @param changed called with each change of the state, by one thread at a time
   * @throws IOException if there is none, with what is wrong with the first
   */
  static SteadyDevice connect(
      String name, List<ArrayLink.Way> ways, Consumer<ArrayLink.State> changed, Env env)
      throws IOException {
    return connect(name, ways, changed, REFUSED, env);
  }

  /**
   * The same.
   *
   * @param patience how long it is tried to write something again that the array refuses, and to
   *     make a request that ends each connection
   */
  static SteadyDevice connect(
      String name,
      List<ArrayLink.Way> ways,
      Consumer<ArrayLink.State> changed,
      Duration patience,
      Env env)
      throws IOException {
    var unflushed = new UnflushedData();
    ArrayLink link = ArrayLink.connect(name, ways, unflushed, changed, patience, env);
    return new SteadyDevice(name, link, unflushed);
  }

  @Override
  public String name() {
    return name;
  }

  @Override
  public long sizeBytes() {
    return link.sizeBytes();
  }

  @Override
  public long remeasure() throws IOException {
    return link.remeasure();
  }

  @Override
  public BlockSizes blockSizes() {
    return sizes;
  }

  @Override
  public Set<DeviceFeature> features() {
    return features;
  }

  @Override
  public void read(long offset, ByteBuffer into) throws IOException {
    ByteBuffer all = into.slice();
    // from here on, as the array may have it when it has been read
    List<UnflushedData.Write> kept = unflushed.kept(offset, all.limit());
    try {
      if (kept.stream().mapToInt(UnflushedData.Write::length).sum() == all.limit()) {
        readBetween(kept, offset, all);
      } else {
        readArray(offset, all);
      }
    } catch (IOException e) {
      if (kept.isEmpty() || DeviceException.kindOf(e) != IoFailure.MEDIUM) {
        throw e;
      }
      readBetween(kept, offset, all); // it may be unreadable where it has refused something
    }
    for (UnflushedData.Write write : kept) { // the array may have lost or refused it
      all.put((int) (write.offset() - offset), write.data(), 0, write.length());
    }
    into.position(into.limit());
  }

  /** Reads only what is not kept. */
  private void readBetween(List<UnflushedData.Write> kept, long offset, ByteBuffer into)
      throws IOException {
    int at = 0;
    for (UnflushedData.Write write : kept) {
      int next = (int) (write.offset() - offset);
      readArray(offset + at, into.slice(at, next - at));
      at = next + write.length();
    }
    readArray(offset + at, into.slice(at, into.limit() - at));
  }

  /** Waits for a node also if there is nothing to read. */
  private void readArray(long offset, ByteBuffer into) throws IOException {
    link.run(node -> {
      node.device().read(offset, into.rewind());
      return node;
    });
  }

  @Override
  public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    int start = from.position();
    boolean durable = options.contains(WriteOption.DURABLE) || !changes.hasRoom();
    byte[] data = new byte[durable ? 0 : from.remaining()];
    from.get(start, data);
    Set<WriteOption> how = durable ? WriteOption.ONLY_DURABLE : options;
    changes.make(
        offset, from.remaining(), device -> device.write(offset, from.position(start), how), data);
  }

  /** Zeroes also by a node that does not offer to discard, as the first one did. */
  @Override
  public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    writeZeroes(offset, length, options);
  }

  @Override
  public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    Set<WriteOption> durable = EnumSet.of(WriteOption.DURABLE);
    durable.addAll(options);
    changes.make(offset, length, device -> device.writeZeroes(offset, length, durable), DURABLE);
  }

  @Override
  public void flush() throws IOException {
    changes.flush();
  }

  @Override
  public List<Extent> extents(long offset, long length) throws IOException {
    return unflushed.kept(offset, length).isEmpty()
        ? link.run(node -> node.device().extents(offset, length))
        : BlockDevice.super.extents(offset, length);
  }

  /** Requests that wait fail. What was not flushed before may be lost. */
  @Override
  public void close() throws IOException {
    link.close();
  }
}
