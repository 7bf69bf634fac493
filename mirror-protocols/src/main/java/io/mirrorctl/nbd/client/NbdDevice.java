package io.mirrorctl.nbd.client;

import com.google.common.collect.Sets;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice.Extent;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.FencingDevice;
import io.mirrorctl.core.block.FencingDevice.Fence;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.RemoteSessions;
import io.mirrorctl.core.block.ShutdownListener;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.block.VolatileDevice;
import io.mirrorctl.core.block.VolatileDevice.Admission;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.AttachLock;
import io.mirrorctl.nbd.DiskClient;
import io.mirrorctl.nbd.HostReport;
import io.mirrorctl.nbd.Nbd;
import io.mirrorctl.nbd.NbdUri;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.ByteBuffer;
import java.nio.ReadOnlyBufferException;
import java.util.EnumSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.atomic.AtomicReference;
import org.jspecify.annotations.Nullable;

/**
 * An export of an NBD server as a device.
 *
 * <p>A connection that is lost is made anew in the background, within the retry limit of {@link
 * NbdClientConfig} without notice: requests under way are sent again. That is safe as long as
 * writes that overlap are not in flight together, which is for the user to see to. It also needs a
 * server that does not carry out a request of a connection that was replaced after those of its
 * successor; ours holds the successor back until then, others promise nothing.
 *
 * <p>Beyond the limit requests fail with {@link IoFailure#GONE}, or {@link IoFailure#TIMEOUT} if
 * the server can be reached and does not answer, and later ones fail at once. The server is still
 * looked for: once it is found again, requests are served again. An export that comes back with
 * another size, or without something this device has promised, is not taken back.
 *
 * <p>The smallest request is a sector of 512 bytes, or what the server asks for; bytes at the end
 * of an export that do not fill a block are left alone.
 *
 * <p>Discards and writes of zeroes may have any length; long ones are made in parts, and an error
 * may leave some of them done.
 */
public final class NbdDevice implements HostReport, VolatileDevice, FencingDevice {
  /** The longest question for extents; the answer is a part of it anyway. */
  private static final long MAX_STATUS_BYTES = 1 << 30;

  /** Servers with images zero quickly what is whole there; the largest unit of qcow2 is this. */
  private static final long LARGEST_UNIT = 2 << 20;

  private static final int ZERO_BYTES = 1 << 20;
  private static final ByteBuffer ZEROES = ByteBuffer.allocateDirect(ZERO_BYTES).asReadOnlyBuffer();

  private final String name;
  private final ServerPathCheck pathCheck;
  private final ServerLink link;
  private final ServerExport export;
  private final ClientSession.Setup setup;
  private final AtomicReference<@Nullable ShutdownPoller> poller = new AtomicReference<>();

  /** Present for a node whose server knows nodes. */
  private final Optional<DiskServerCalls> calls;

  /** As far as is known: a server may turn out to be slow with what it offers. */
  private volatile Set<DeviceFeature> features;

  private NbdDevice(ClientSession.Setup setup, ServerLink link) {
    this.name = setup.uri().toString();
    this.pathCheck = new ServerPathCheck(setup, link);
    this.link = link;
    this.setup = setup;
    this.export = link.export();
    this.features = Set.copyOf(export.features(setup.config().readOnly()));
    this.calls =
        setup
            .config()
            .node()
            .filter(_ -> knowsNodes())
            .map(self -> new DiskServerCalls(link, setup, self));
  }

  /**
   * Connects to an export.
   *
   * @throws DeviceException of kind {@link IoFailure#TIMEOUT} if the server does not answer, {@link
   *     IoFailure#GONE} if it cannot be reached or has no such export, {@link IoFailure#READ_ONLY}
   *     if the export is read-only and the configuration is not, {@link IoFailure#NOT_SUPPORTED} if
   *     it cannot serve as a disk; the message says which
   * @throws InterruptedIOException if the thread is interrupted, also before the call
   */
  public static NbdDevice connect(NbdUri uri, NbdClientConfig config, Env env) throws IOException {
    return connect(ClientSession.Setup.of(uri, config, env));
  }

  /**
   * Connects to an array of a node as the only client that does so in this way. The node lets the
   * client in when nothing is under way any more that it sent by earlier connections, to whichever
   * node of the cluster, and refuses it if another one has been let in since.
   *
   * @param client the same by all connections of one client
   * @param returns whether it has written by earlier ones, and counts on that
   * @throws DeviceException as {@link #connect(NbdUri, NbdClientConfig, Env)}; also of kind {@link
   *     IoFailure#BUSY} if another client has the array, {@link IoFailure#NOT_SUPPORTED} if the
   *     node is of a release that does not promise this
   */
  public static NbdDevice attach(
      NbdUri uri, NbdClientConfig config, AttachLock.Client client, boolean returns, Env env)
      throws IOException {
    var self = new DiskClient.Attached(client.id(), returns, client.name());
    return connect(ClientSession.Setup.of(uri, config, self, env));
  }

  private static NbdDevice connect(ClientSession.Setup setup) throws IOException {
    NbdUri uri = setup.uri();
    if (Thread.currentThread().isInterrupted()) {
      throw new InterruptedIOException(uri + ": interrupted before connecting");
    }
    try {
      return new NbdDevice(setup, ServerLink.open(setup));
    } catch (InterruptedIOException e) {
      throw e;
    } catch (DeviceException e) {
      throw new DeviceException(e.failure(), uri + ": " + Outage.words(e), e);
    } catch (IOException e) {
      throw new DeviceException(IoFailure.GONE, uri + ": " + Outage.words(e), e);
    }
  }

  /** What the server said of the export to people when this was opened; empty if nothing. */
  public String description() {
    return export.description();
  }

  /** How this device stands with its server now. */
  public NbdStatus status() {
    return link.status();
  }

  @Override
  public String name() {
    return name;
  }

  @Override
  public long sizeBytes() {
    return link.export().usableBytes();
  }

  @Override
  public BlockSizes blockSizes() {
    return export.blockSizes();
  }

  @Override
  public Set<DeviceFeature> features() {
    return features;
  }

  @Override
  public boolean isConnected() {
    return link.status().connection() == NbdStatus.Connection.CONNECTED;
  }

  @Override
  public Optional<String> checkPath() throws IOException {
    return pathCheck.check();
  }

  @Override
  public String hostReport() {
    return pathCheck.hostReport();
  }

  @Override
  public Optional<String> trouble() {
    return Optional.of(link.status().trouble())
        .filter(trouble -> !trouble.isEmpty())
        .map(trouble -> name + ": " + trouble);
  }

  @Override
  public void hurry() {
    link.hurry();
  }

  @Override
  public boolean isInDoubt() {
    return link.isInDoubt();
  }

  @Override
  public boolean isRemote() {
    return true;
  }

  @Override
  public Optional<RemoteSessions> sessions() {
    return calls.map(sessions -> sessions);
  }

  @Override
  public void admitBy(Admission admission) {
    link.disk().admitBy(admission);
  }

  @Override
  public void onShutdown(ShutdownListener listener) {
    if (export.endsSessions()) { // Other NBD servers may accept only one connection.
      var next = new ShutdownPoller(setup, link, listener);
      replacePoller(next);
      next.start();
    }
  }

  private void replacePoller(@Nullable ShutdownPoller next) {
    ShutdownPoller previous = poller.getAndSet(next);
    if (previous != null) {
      previous.close();
    }
  }

  @Override
  public void acknowledgeLoss() {
    link.acknowledgeLoss();
  }

  /** Whether its server can refuse dead nodes. */
  public boolean knowsNodes() {
    return export.storage().isPresent();
  }

  @Override
  public Fence fence(Map<Integer, Long> victims) throws IOException {
    return calls.isPresent() ? calls.get().fence(victims) : Fence.NOT_POSSIBLE;
  }

  @Override
  public void fenceFirst(Map<Integer, Long> victims) {
    calls.ifPresent(server -> server.fenceFirst(victims));
  }

  @Override
  public void close() {
    link.close(0);
    replacePoller(null);
  }

  @Override
  public void detach() {
    link.close(Nbd.DETACHES);
  }

  // ---- requests ----------------------------------------------------------------------------

  @Override
  public void read(long offset, ByteBuffer into) throws IOException {
    if (into.isReadOnly()) {
      throw new ReadOnlyBufferException();
    }
    checkRequest("read", offset, into.remaining(), export.blockSizes().maximum());
    if (into.hasRemaining()) {
      run(NbdRequest.read(offset, into));
    }
    into.position(into.limit());
  }

  @Override
  public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    checkWritable();
    checkRequest("write", offset, from.remaining(), export.blockSizes().maximum());
    if (from.hasRemaining()) {
      run(NbdRequest.write(offset, from, options.contains(WriteOption.DURABLE), export));
    }
    from.position(from.limit());
  }

  /** While there is no connection, transfers are not begun: requests wait for one. */
  @Override
  public boolean start(Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
    int length = buffer.remaining();
    boolean possible =
        length > 0
            && whatIsWrong(offset, length, export.blockSizes().maximum()).isEmpty()
            && !(transfer.isWrite()
                ? features.contains(DeviceFeature.READ_ONLY)
                : buffer.isReadOnly());
    return possible && link.submit(NbdRequest.of(transfer, offset, buffer, export, name), batch);
  }

  @Override
  public void flush() throws IOException {
    if (export.has(Nbd.FLAG_SEND_FLUSH)) {
      run(NbdRequest.flush());
    } else {
      // only a device that is not written to is opened without
      checkOpen();
    }
  }

  @Override
  public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    checkWritable();
    checkRequest("discard", offset, length, Long.MAX_VALUE);
    if (export.discardsToZeroes()) {
      discardToZeroes(offset, length, options);
      return;
    }
    if (!export.has(Nbd.FLAG_SEND_TRIM)) {
      // it would be advice, and nobody is there to take it
      checkOpen();
      return;
    }
    boolean durable = options.contains(WriteOption.DURABLE);
    inParts(
        offset,
        length,
        export.blockSizes().maximum(),
        (at, bytes) -> NbdRequest.trim(at, bytes, durable, export));
  }

  /**
   * Zeroes in a way that may give storage back. A server that says that it has to write the zeroes
   * does so this time, and is not said to discard any more.
   */
  private void discardToZeroes(long offset, long length, Set<WriteOption> options)
      throws IOException {
    if (!export.has(Nbd.FLAG_SEND_FAST_ZERO)) {
      writeZeroes(offset, length, options);
      return;
    }
    long end = offset + length;
    long first = Math.min(end, Math.ceilDiv(offset, LARGEST_UNIT) * LARGEST_UNIT);
    long last = Math.max(first, end - end % LARGEST_UNIT);
    writeZeroes(offset, first - offset, options);
    try {
      writeZeroes(
          first, last - first, Sets.union(options, Set.of(WriteOption.FAST_ONLY)).immutableCopy());
    } catch (DeviceException e) {
      if (e.failure() != IoFailure.NOT_SUPPORTED) {
        throw e;
      }
      features =
          Sets.difference(features, EnumSet.of(DeviceFeature.DISCARD, DeviceFeature.DISCARD_ZEROES))
              .immutableCopy();
      writeZeroes(first, last - first, options);
    }
    writeZeroes(last, end - last, options);
  }

  @Override
  public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    checkWritable();
    checkRequest("write of zeroes", offset, length, Long.MAX_VALUE);
    boolean durable = options.contains(WriteOption.DURABLE);
    boolean fastOnly = options.contains(WriteOption.FAST_ONLY);
    if (fastOnly && !export.has(Nbd.FLAG_SEND_FAST_ZERO)) {
      throw new DeviceException(
          IoFailure.NOT_SUPPORTED, name + ": the server cannot say whether it zeroes quickly");
    }
    if (export.has(Nbd.FLAG_SEND_WRITE_ZEROES)) {
      int flags =
          (options.contains(WriteOption.KEEP_ALLOCATED) ? Nbd.CMD_FLAG_NO_HOLE : 0)
              | (fastOnly ? Nbd.CMD_FLAG_FAST_ZERO : 0);
      inParts(
          offset,
          length,
          export.blockSizes().maximum(),
          (at, bytes) -> NbdRequest.writeZeroes(at, bytes, flags, durable, export));
    } else {
      inParts(
          offset,
          length,
          Math.min(ZERO_BYTES, export.blockSizes().maximum()),
          (at, bytes) -> NbdRequest.write(at, ZEROES.slice(0, bytes), durable, export));
    }
  }

  @Override
  public List<Extent> extents(long offset, long length) throws IOException {
    checkRequest("question for extents", offset, length, Long.MAX_VALUE);
    if (length == 0) {
      throw new DeviceException(
          IoFailure.INVALID, name + ": extents of nothing were asked for at " + offset);
    }
    if (export.allocationContext().isEmpty()) {
      return List.of(new Extent(length, false, false));
    }
    int asked = (int) Math.min(length, MAX_STATUS_BYTES);
    NbdRequest request = NbdRequest.blockStatus(offset, asked);
    run(request);
    return ExtentRounding.toBlocks(request.extents(), export.blockSizes().minimum());
  }

  // ---- common to them ----------------------------------------------------------------------

  /** What {@link #run} checks, for requests that have nothing to send. */
  private void checkOpen() throws IOException {
    link.checkOpen(name);
    checkNotInterrupted();
  }

  private void checkNotInterrupted() throws InterruptedIOException {
    if (Thread.currentThread().isInterrupted()) {
      throw new InterruptedIOException(name + ": interrupted before a request");
    }
  }

  private void run(NbdRequest request) throws IOException {
    checkNotInterrupted();
    link.submit(request);
    request.await(link::withdraw, name);
  }

  private void runFurtherPart(NbdRequest request) throws IOException {
    link.submit(request);
    request.await(_ -> false, name);
  }

  /** Makes the request for a part of a range. */
  private interface Part {
    NbdRequest request(long offset, int length);
  }

  private void inParts(long offset, long length, int most, Part part) throws IOException {
    long end = offset + length;
    for (long at = offset; at < end; ) {
      int bytes = (int) Math.min(most, end - at);
      NbdRequest request = part.request(at, bytes);
      if (at == offset) {
        run(request);
      } else {
        runFurtherPart(request);
      }
      at += bytes;
    }
  }

  private void checkWritable() throws DeviceException {
    if (features.contains(DeviceFeature.READ_ONLY)) {
      throw new DeviceException(
          IoFailure.READ_ONLY,
          name
              + ": the server offers it for reading only; let it be written there, or only read what is"
              + " on it (assemble --readonly)");
    }
  }

  private void checkRequest(String what, long offset, long length, long most)
      throws DeviceException {
    String wrong = whatIsWrong(offset, length, most);
    if (!wrong.isEmpty()) {
      throw new DeviceException(
          IoFailure.INVALID,
          "%s: %s of %d bytes at %d %s".formatted(name, what, length, offset, wrong));
    }
  }

  /** Empty if the request is right. */
  private String whatIsWrong(long offset, long length, long most) {
    int block = export.blockSizes().minimum();
    if (offset < 0 || length < 0 || offset > sizeBytes() || length > sizeBytes() - offset) {
      return "reaches outside the device of %d bytes".formatted(sizeBytes());
    } else if (offset % block != 0 || length % block != 0) {
      return "is not a multiple of the block of %d bytes".formatted(block);
    }
    return length > most ? "is longer than %d bytes".formatted(most) : "";
  }
}
