package io.mirrorctl.core.pool;

import static io.mirrorctl.core.pool.ImageRig.MONDAY;
import static io.mirrorctl.core.pool.ImageRig.TIME;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicLong;

/** A snapshot of a simulated disk. Its thread runs, and its time passes, when the test says so. */
final class MemoryImage implements ImageStorage {
  final AtomicLong nanos = new AtomicLong();
  final ImageSlot slot = new ImageSlot();
  final SimDisk disk;
  final PreservingDevice member;

  /** The positions in the image of the ranges that have been cloned, in order. */
  final List<Long> clones = new CopyOnWriteArrayList<>();

  volatile ImageRig.Request beforeClone = () -> {};
  volatile boolean discarded;
  volatile long quickBytes;

  private final CompletableFuture<Void> started = new CompletableFuture<>();
  private final Env env =
      ImageRig.env(
          nanos,
          task -> {
            var _ = started.thenRunAsync(task, Env.system().io());
          });
  private final long bytes;
  private final SimDisk image;
  private final SimDisk manifest;
  private final SimDisk scratch;

  MemoryImage(SimDisk disk, long bytes) {
    this.disk = disk;
    this.bytes = bytes;
    this.member = new PreservingDevice(disk, slot);
    this.image = new SimDisk("image", bytes);
    this.manifest = new SimDisk("manifest", Manifest.fileBytes(bytes));
    this.scratch = new SimDisk("scratch", disk.sizeBytes());
  }

  void prepare(SnapshotId id) throws IOException {
    slot.prepare(id, member, bytes, 512, () -> this, env);
  }

  void activate() throws IOException {
    prepare(MONDAY);
    slot.activate(MONDAY, TIME);
  }

  void startThread() {
    started.complete(null);
  }

  String awaitDigest() {
    startThread();
    return ImageRig.awaitDigest(() -> slot.progress(MONDAY));
  }

  void awaitDiscarded() {
    startThread();
    var _ = ImageRig.await(() -> discarded && slot.running() == null, done -> done);
  }

  List<Long> mismatches() throws IOException {
    return ImageRig.mismatches(image, manifest);
  }

  @Override
  public SimDisk image() {
    return image;
  }

  @Override
  public BlockDevice manifest() {
    return manifest;
  }

  @Override
  public SimDisk scratch() {
    return scratch;
  }

  @Override
  public long quickToClone(long memberOffset, long length) {
    return Math.min(quickBytes, length);
  }

  @Override
  public void cloneRange(long memberOffset, long imageOffset, long length) throws IOException {
    beforeClone.run();
    image.write(imageOffset, ByteBuffer.wrap(disk.peek(memberOffset, (int) length)));
    clones.add(imageOffset);
  }

  @Override
  public void close() {}

  @Override
  public void discard() {
    discarded = true;
  }
}
