package io.mirrorctl.core.array;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.LeasedDevice;
import io.mirrorctl.core.block.RemoteSessions;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.block.VolatileDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Supplier;

/**
 * The device of a member as its array uses it: nobody has to wait for its answers. When it is
 * {@linkplain #giveUp given up}, waiting callers get an error at once, and the requests are left to
 * themselves: what they write may reach the disk at any later time. So the disk is not {@linkplain
 * #takeBack taken back} before they have returned.
 *
 * <p>Buffers: a request that was left may still use its buffer, so callers' buffers are copied;
 * {@linkplain SentBytes once for all members} if a write is started. Where there is no memory for
 * that, the caller is kept until the device has answered.
 *
 * <p>Threading: any thread.
 */
final class MemberDevice implements VolatileDevice {
  private static final System.Logger LOG = System.getLogger(MemberDevice.class.getName());

  private final BlockDevice device;
  private final DiskWatch watch;
  private final Env env;
  private final AlignedBuffers buffers = AlignedBuffers.shared();
  private final DiskRequests requests;

  MemberDevice(BlockDevice device, DiskWatch watch, Env env) {
    this.device = device;
    this.watch = watch;
    this.env = env;
    this.requests = new DiskRequests(device, watch.reads(), () -> watch.look(this), env);
  }

  private Optional<ByteBuffer> copy(int bytes) {
    return copy(bytes, () -> buffers.acquire(bytes));
  }

  /** Empty if there is no memory, which is not the disk's fault. */
  private Optional<ByteBuffer> copy(int bytes, Supplier<ByteBuffer> from) {
    try {
      return Optional.of(from.get());
    } catch (OutOfMemoryError e) {
      LOG.log(Level.WARNING, "{0}: no memory for a copy of {1} bytes: {2}", name(), bytes, e);
      return Optional.empty();
    }
  }

  /** Ends as done or failed, by a thread if the device could not do it at once. */
  @Override
  public boolean start(Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
    return transfer.isWrite()
        ? startWrite(batch, offset, new SentBytes(buffer, buffers), transfer)
        : startRead(batch, offset, buffer, transfer, Long.MAX_VALUE);
  }

  /** The same for a write that goes to other members, too. */
  boolean startWrite(Batch batch, long offset, SentBytes bytes, Transfer write) {
    int length = bytes.length();
    Optional<ByteBuffer> copy = isRight(length) ? copy(length, bytes::take) : Optional.empty();
    if (copy.isEmpty()) {
      return false;
    }
    ByteBuffer own = copy.get();
    Set<WriteOption> options = write.isDurable() ? WriteOption.ONLY_DURABLE : WriteOption.NONE;
    return requests.start(
        new StartedDiskRequest.OfSentBytes(
            requests, write, bytes, () -> device.write(offset, own.duplicate(), options)),
        sending -> device.start(batch, offset, own, sending));
  }

  /** A read that ends as {@link Transfer.Outcome#UNFINISHED} if it takes longer than usual. */
  boolean startInTime(Batch batch, long offset, ByteBuffer into, Transfer read) {
    return startRead(batch, offset, into, read, watch.reads().late(into.remaining()));
  }

  private boolean startRead(Batch batch, long offset, ByteBuffer into, Transfer read, long late) {
    int length = into.remaining();
    Optional<ByteBuffer> copy =
        isRight(length) && !into.isReadOnly() ? copy(length) : Optional.empty();
    if (copy.isEmpty()) {
      return false;
    }
    ByteBuffer own = copy.get();
    return requests.start(
        new StartedDiskRequest(
            requests, read, late, own, into, () -> device.read(offset, own.duplicate())),
        sending -> device.start(batch, offset, own, sending));
  }

  private boolean isRight(int length) {
    return length > 0 && length <= blockSizes().maximum();
  }

  /** Ends as {@link #start}. */
  @Override
  public boolean startFlush(Batch batch, Transfer flush) {
    return requests.start(
        new StartedDiskRequest(requests, flush, device::flush),
        sending -> device.startFlush(batch, sending));
  }

  private DiskRequest writing(long offset, ByteBuffer from, Set<WriteOption> options) {
    Optional<ByteBuffer> copy = copy(from.remaining());
    if (copy.isEmpty()) {
      return new DiskRequest.Bound(
          requests, true, () -> device.write(offset, from.duplicate(), options));
    }
    ByteBuffer buffer = copy.get().put(from.duplicate()).flip();
    return new DiskRequest(
        requests, true, buffer, () -> device.write(offset, buffer.duplicate().rewind(), options));
  }

  private void change(DiskRequest.Call call) throws IOException {
    requests.run(new DiskRequest(requests, true, null, call));
  }

  // ---- what the array does with it

  /**
   * The array is about to go on without it.
   *
   * @param cause for people; null if it stays
   */
  void dismiss(String cause) {
    requests.dismiss(cause);
  }

  boolean isDismissed() {
    return requests.isDismissed();
  }

  /** Requests that wait for the device, and all later ones, get an error at once. */
  void giveUp(String reason) {
    requests.giveUp(reason);
    leaveBehind();
  }

  boolean isGivenUp() {
    return requests.isGivenUp();
  }

  /**
   * Requests are sent to it again.
   *
   * @throws ArrayException if something that was sent before may still reach the disk
   */
  void takeBack() throws IOException {
    requests.takeBack();
  }

  /** What keeps it from being taken back, for people. */
  ArrayException stillOut() {
    return requests.stillOut();
  }

  /** Whether something that was sent to it may still change it. */
  boolean isOut() {
    return requests.isOut();
  }

  /** Whether anything that was sent to it has had no answer, or may still change it. */
  boolean owesAnswers() {
    return requests.owesAnswers();
  }

  /** Whether it has answered everything, or does in some seconds, is connected, and is wanted. */
  boolean hasAnswered() {
    return isConnected() && requests.haveReturned() && !isDismissed();
  }

  /** A wait for this node's I/O to return need not include what was sent to this disk. */
  void leaveBehind() {
    if (device instanceof LeasedDevice leased) {
      leased.leaveBehind();
    }
  }

  // ---- for the watch

  boolean isBusy() {
    return requests.isBusy();
  }

  /** So much time has passed; not for what waits for a lease and has not been submitted. */
  void pass(long nanos) {
    if (!(device instanceof LeasedDevice leased) || leased.isUnderWay()) {
      requests.pass(nanos);
    }
  }

  /**
   * Why the array should not wait for it any longer, if somebody has had no answer for so long.
   *
   * @param limit nanoseconds
   */
  Optional<String> overdue(long limit) {
    return requests
        .overdue(limit)
        .map(cause -> trouble().map(trouble -> cause + "; " + trouble).orElse(cause));
  }

  /** Whether somebody waits for it that has to, and it answers nothing. */
  boolean isSilent() {
    return requests.isSilent();
  }

  /** Whether somebody has waited for so long, and the session with its disk server is lost. */
  boolean isUnreachableFor(long nanos) {
    return requests.isSilentFor(nanos) && sessions().flatMap(RemoteSessions::lost).isPresent();
  }

  /** It stays in use all the same. */
  void forgive() {
    requests.forgive();
  }

  // ---- the device

  @Override
  public String name() {
    return device.name();
  }

  @Override
  public long sizeBytes() {
    return device.sizeBytes();
  }

  @Override
  public long remeasure() throws IOException {
    long[] size = new long[1];
    requests.run(new DiskRequest(requests, false, null, () -> size[0] = device.remeasure()));
    return size[0];
  }

  /** None is longer than the pool's buffers. */
  @Override
  public BlockSizes blockSizes() {
    BlockSizes sizes = device.blockSizes();
    return sizes.maximum() <= AlignedBuffers.LARGEST
        ? sizes
        : new BlockSizes(sizes.minimum(), sizes.preferred(), AlignedBuffers.LARGEST);
  }

  @Override
  public Set<DeviceFeature> features() {
    return device.features();
  }

  @Override
  public void read(long offset, ByteBuffer into) throws IOException {
    read(offset, into, Long.MAX_VALUE);
  }

  /**
   * The same for a caller that can read another member.
   *
   * @throws LateException if it takes longer than usual; nothing is read then
   */
  void readInTime(long offset, ByteBuffer into) throws IOException {
    read(offset, into, watch.reads().late(into.remaining()));
  }

  private void read(long offset, ByteBuffer into, long late) throws IOException {
    if (!into.hasRemaining()) {
      return;
    }
    int length = into.remaining();
    Optional<ByteBuffer> copy = copy(length);
    if (copy.isEmpty()) {
      requests.run(
          new DiskRequest.Bound(requests, false, () -> device.read(offset, into.duplicate())));
      into.position(into.limit());
      return;
    }
    ByteBuffer buffer = copy.get();
    long begun = env.ticker().read();
    requests.run(
        new DiskRequest(
            requests, false, late, buffer, () -> device.read(offset, buffer.duplicate().rewind())),
        offset);
    watch.reads().took(env.ticker().read() - begun);
    into.put(buffer.position(0).limit(length));
    buffers.release(buffer);
  }

  /** Whether a read is out that took too long: until it returns, others are better asked. */
  boolean isLagging() {
    return requests.isLagging();
  }

  @Override
  public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    if (!from.hasRemaining()) {
      return;
    }
    DiskRequest request = writing(offset, from, options);
    requests.run(request);
    request.releaseBuffer();
    from.position(from.limit());
  }

  @Override
  public void flush() throws IOException {
    change(device::flush);
  }

  @Override
  public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    change(() -> device.discard(offset, length, options));
  }

  @Override
  public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    change(() -> device.writeZeroes(offset, length, options));
  }

  @Override
  public List<Extent> extents(long offset, long length) throws IOException {
    var found = new AtomicReference<List<Extent>>();
    requests.run(
        new DiskRequest(requests, false, null, () -> found.set(device.extents(offset, length))));
    return found.get();
  }

  @Override
  public Optional<String> trouble() {
    return device.trouble();
  }

  @Override
  public boolean isConnected() {
    return !(device instanceof VolatileDevice disk) || disk.isConnected();
  }

  @Override
  public void hurry() {
    if (device instanceof VolatileDevice disk) {
      disk.hurry();
    }
  }

  @Override
  public boolean isInDoubt() {
    return requests.isInDoubt();
  }

  @Override
  public boolean isRemote() {
    return device instanceof VolatileDevice disk && disk.isRemote();
  }

  @Override
  public Optional<RemoteSessions> sessions() {
    return device instanceof VolatileDevice disk ? disk.sessions() : Optional.empty();
  }

  @Override
  public void admitBy(Admission admission) {
    if (device instanceof VolatileDevice disk) {
      disk.admitBy(admission);
    }
  }

  @Override
  public void acknowledgeLoss() {
    if (device instanceof VolatileDevice disk) {
      disk.acknowledgeLoss();
    }
  }

  /** Waits for changes unless the device is given up, and for nothing else that lasts. */
  @Override
  public void close() throws IOException {
    if (requests.awaitChanges()) {
      device.close();
      return;
    }
    env.ioOrHere()
        .execute(() -> {
          try {
            device.close();
          } catch (IOException e) {
            LOG.log(Level.INFO, "closing {0}: {1}", name(), e.getMessage());
          }
        });
  }

  @Override
  public String toString() {
    return name();
  }
}
