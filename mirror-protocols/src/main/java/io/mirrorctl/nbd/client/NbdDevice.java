package io.mirrorctl.nbd.client;

import com.google.common.collect.Sets;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice.Extent;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.DiskServerSessionRecovery;
import io.mirrorctl.core.block.DiskServerShutdownListener;
import io.mirrorctl.core.block.FenceableDevice;
import io.mirrorctl.core.block.FenceableDevice.FenceResult;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.block.VolatileCacheDevice;
import io.mirrorctl.core.block.VolatileCacheDevice.ConnectionCheck;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.FileOpeningException;
import io.mirrorctl.nbd.DiskClientIdentity;
import io.mirrorctl.nbd.DiskServerHealthSource;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.SharedAccess;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.ByteBuffer;
import java.nio.ReadOnlyBufferException;
import java.util.EnumSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;

/**
 * A block device backed by an export of an NBD server.
 *
 * <p>The device re-establishes a lost connection in the background and resends the requests that
 * were in flight. Callers see no error if the device reconnects within the retry limit of {@link
 * NbdClientConfig}. Resending is safe only under two conditions. First, the caller must never have
 * overlapping writes in flight concurrently. Second, the server must never execute a request from
 * the old connection after a request from the new connection. The mirrorctl server guarantees this
 * order by delaying the new connection; other servers make no such guarantee.
 *
 * <p>When the retry limit expires, the waiting requests fail, and later requests fail immediately.
 * The waiting requests fail with {@link IoFailure#TIMEOUT} if the server is reachable but does not
 * reply, and otherwise with {@link IoFailure#GONE}. The device keeps trying to reconnect, and
 * serves requests again once it is connected. On reconnecting, the device rejects the export if the
 * size has changed (a pool's file may grow), or if the export lacks a feature that the device has
 * advertised.
 *
 * <p>The minimum request size is one sector of 512 bytes, unless the server requires a larger
 * minimum. A partial block at the end of an export is not used.
 *
 * <p>Discard and write-zeroes requests can have any length. The device splits a long request into
 * several NBD requests, so a failed request might have been partly executed.
 */
public final class NbdDevice
    implements DiskServerHealthSource, VolatileCacheDevice, FenceableDevice {
  /**
   * The maximum length of a block status request. The limit does not affect callers, because the
   * protocol already allows a reply to cover only part of the requested range.
   */
  private static final long MAX_STATUS_BYTES = 1 << 30;

  /**
   * The largest allocation unit (cluster size) of a qcow2 image. A server that exports a disk image
   * can zero a range quickly if the range consists of whole allocation units.
   */
  private static final long MAX_ALLOCATION_UNIT = 2 << 20;

  private static final int ZERO_BYTES = 1 << 20;
  private static final ByteBuffer ZEROES =
      AlignedBuffers.allocateSparse(ZERO_BYTES).asReadOnlyBuffer();

  private static final NbdRequest.Failure INCARNATION_ENDED =
      new NbdRequest.Failure(IoFailure.CLOSED, "the node has left the cluster");

  private final String name;
  private final SharedServerQueries queries;
  private final ReconnectingServerLink link;
  private final NegotiatedExport export;
  private final ClientSession.Setup setup;
  private final boolean isOnThisHost;

  /**
   * The client for administrative requests to the disk server. Present only if this device belongs
   * to a cluster node and the server supports fencing.
   */
  private final Optional<DiskServerAdminClient> adminClient;

  /**
   * The features that this device currently advertises. The device stops advertising a feature if
   * the server's implementation of that feature turns out to be slow.
   */
  private volatile Set<DeviceFeature> features;

  private NbdDevice(ClientSession.Setup setup, ReconnectingServerLink link) {
    this.name = setup.uri().toString();
    this.queries = SharedServerQueries.of(setup);
    this.link = link;
    this.setup = setup;
    // Only cluster nodes need the result. The name has just been resolved, so it is cached.
    this.isOnThisHost =
        setup.config().node().isPresent() && ServerLocation.isThisHost(setup.uri().address());
    this.export = link.export();
    this.features = Set.copyOf(export.features(setup.config().readOnly()));
    this.adminClient =
        setup
            .config()
            .node()
            .filter(_ -> supportsFencing())
            .map(self -> new DiskServerAdminClient(link, setup, self));
  }

  /**
   * Connects to an export.
   *
   * @throws DeviceException of kind {@link IoFailure#TIMEOUT} if the server does not reply, {@link
   *     IoFailure#GONE} if it is unreachable or has no such export, {@link IoFailure#READ_ONLY} if
   *     the export is read-only and the configuration is not, or {@link IoFailure#NOT_SUPPORTED} if
   *     the export cannot be used as a disk; the message gives the reason
   * @throws InterruptedIOException if the thread is interrupted before or during the call
   */
  public static NbdDevice connect(NbdUri uri, NbdClientConfig config, Env env) throws IOException {
    return connect(ClientSession.Setup.of(uri, config, env));
  }

  /**
   * Attaches to an array that a node serves. The attachment is exclusive: while it lasts, this
   * method fails for any other client of the array. The node admits the client only after the
   * client's earlier requests have finished on all nodes. A reconnecting client is refused if
   * another client has attached the array in the meantime.
   *
   * @param client the client's identity, which is the same on all of its connections
   * @param reconnecting whether the client has written data through earlier connections and relies
   *     on that data
   * @throws DeviceException as for {@link #connect(NbdUri, NbdClientConfig, Env)}; also of kind
   *     {@link IoFailure#BUSY} if another client has attached the array, or {@link
   *     IoFailure#NOT_SUPPORTED} if the node's mirrorctl version does not guarantee exclusive
   *     attachment
   */
  public static NbdDevice attach(
      NbdUri uri,
      NbdClientConfig config,
      ExclusiveClientAttachLock.Client client,
      boolean reconnecting,
      Env env)
      throws IOException {
    return attach(uri, config, client, Optional.empty(), reconnecting, env);
  }

  /**
   * Attaches to an array like the other overload, either exclusively or together with other hosts.
   * This device sends no pings, so the nodes revoke a shared attachment if it stays idle for its
   * I/O timeout.
   *
   * @param shared empty for an exclusive attachment
   */
  public static NbdDevice attach(
      NbdUri uri,
      NbdClientConfig config,
      ExclusiveClientAttachLock.Client client,
      Optional<SharedAccess> shared,
      boolean reconnecting,
      Env env)
      throws IOException {
    var self = new DiskClientIdentity.Attached(client.id(), reconnecting, client.name(), shared);
    return connect(ClientSession.Setup.of(uri, config, self, env));
  }

  private static NbdDevice connect(ClientSession.Setup setup) throws IOException {
    NbdUri uri = setup.uri();
    if (Thread.currentThread().isInterrupted()) {
      throw new InterruptedIOException(uri + ": interrupted before connecting");
    }
    try {
      return new NbdDevice(setup, ReconnectingServerLink.open(setup));
    } catch (InterruptedIOException | FileOpeningException e) {
      throw e;
    } catch (DeviceException e) {
      throw new DeviceException(e.failure(), uri + ": " + ServerOutageState.describe(e), e);
    } catch (IOException e) {
      throw new DeviceException(IoFailure.GONE, uri + ": " + ServerOutageState.describe(e), e);
    }
  }

  /**
   * Returns the export's human-readable description, or an empty string if there is none. The
   * server sent the description when this device was opened.
   */
  public String description() {
    return export.description();
  }

  /** Returns the current state of the connection to the server. */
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

  /** Finds the current size of a file in a pool. All other exports keep their size. */
  @Override
  public long remeasure() throws IOException {
    link.remeasure();
    return sizeBytes();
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
    return queries.pathCheck().check(link, setup.uri().export());
  }

  @Override
  public String hostReport() {
    return queries.pathCheck().hostReport();
  }

  @Override
  public Optional<String> trouble() {
    return Optional.of(link.status().lastError())
        .filter(trouble -> !trouble.isEmpty())
        .map(trouble -> name + ": " + trouble);
  }

  @Override
  public void cancelRetryExtension() {
    link.cancelRetryExtension();
  }

  @Override
  public boolean hasWritesInDoubt() {
    return link.isInDoubt();
  }

  @Override
  public boolean isRemote() {
    return true;
  }

  @Override
  public boolean isOnThisHost() {
    return isOnThisHost;
  }

  @Override
  public Optional<DiskServerSessionRecovery> sessionRecovery() {
    return adminClient.map(sessions -> sessions);
  }

  @Override
  public void setConnectionCheck(ConnectionCheck admission) {
    link.identityCheck().setAdmission(admission);
  }

  @Override
  public void setShutdownListener(DiskServerShutdownListener listener) {
    if (export.endsSessions()) { // Other NBD servers may accept only one connection.
      queries.shutdownPoller().add(link, listener);
    }
  }

  @Override
  public void acknowledgeLoss() {
    link.acknowledgeLoss();
  }

  @Override
  public boolean supportsFencing() {
    return export.storageId().isPresent();
  }

  @Override
  public FenceResult fence(Map<Integer, Long> victims) throws IOException {
    return adminClient.isPresent() ? adminClient.get().fence(victims) : FenceResult.NOT_POSSIBLE;
  }

  @Override
  public void fenceBeforeNextRequest(Map<Integer, Long> victims) {
    adminClient.ifPresent(server -> server.fenceFirst(victims));
  }

  @Override
  public void onIncarnationFenced() {
    link.stop(INCARNATION_ENDED);
    // A server that cannot fence might execute a write after a newer one, so its reply is awaited.
    if (adminClient.isPresent()) {
      link.abortSession(new DeviceException(IoFailure.CLOSED, INCARNATION_ENDED.text()));
    }
  }

  @Override
  public boolean excludesLateWrites() {
    return adminClient.isPresent();
  }

  @Override
  public void close() {
    link.close(0);
    queries.shutdownPoller().remove(link);
    queries.pathCheck().remove(link);
  }

  @Override
  public void detach() {
    link.close(NbdProtocolConstants.DETACH_COOKIE);
    queries.pathCheck().remove(link);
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

  /**
   * Starts an asynchronous transfer if there is a connection. If the transfer is not started, the
   * caller falls back to a blocking request, which waits for a connection. A read that its caller
   * awaits may bypass the server; see {@link DirectReader}.
   */
  @Override
  public boolean start(Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
    int length = buffer.remaining();
    boolean possible =
        length > 0
            && validationError(offset, length, export.blockSizes().maximum()).isEmpty()
            && !(transfer.isWrite()
                ? features.contains(DeviceFeature.READ_ONLY)
                : buffer.isReadOnly());
    if (!possible) {
      return false;
    }
    Optional<DirectReader> direct =
        batch.isAwaited() && !transfer.isWrite() ? link.directReader() : Optional.empty();
    if (direct.isEmpty()) {
      return link.submit(NbdRequest.of(transfer, offset, buffer, export, name), batch);
    }
    batch.onSubmit(() -> readAwaited(direct.get(), offset, buffer, transfer));
    return true;
  }

  private void readAwaited(DirectReader direct, long offset, ByteBuffer into, Transfer read) {
    if (read.mayBegin() && direct.tryRead(offset, into)) {
      NbdRequest.of(read, offset, into, export, name).complete();
    } else {
      link.submit(NbdRequest.of(direct.timed(read), offset, into, export, name));
    }
  }

  @Override
  public void flush() throws IOException {
    if (export.has(NbdProtocolConstants.FLAG_SEND_FLUSH)) {
      run(NbdRequest.flush());
    } else {
      // Only a read-only device can be opened without flush support.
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
    if (!export.has(NbdProtocolConstants.FLAG_SEND_TRIM)) {
      // A discard is only advisory, and this server does not support it.
      checkOpen();
      return;
    }
    boolean durable = options.contains(WriteOption.DURABLE);
    runInParts(
        offset,
        length,
        export.blockSizes().maximum(),
        (at, bytes) -> NbdRequest.trim(at, bytes, durable, export));
  }

  /**
   * Zeroes a range, and allows the server to deallocate its storage. If the server reports that it
   * cannot zero the range quickly, this method falls back to slow zeroing, and the device stops
   * advertising discard support.
   */
  private void discardToZeroes(long offset, long length, Set<WriteOption> options)
      throws IOException {
    if (!export.has(NbdProtocolConstants.FLAG_SEND_FAST_ZERO)) {
      writeZeroes(offset, length, options);
      return;
    }
    long end = offset + length;
    long first = Math.min(end, Math.ceilDiv(offset, MAX_ALLOCATION_UNIT) * MAX_ALLOCATION_UNIT);
    long last = Math.max(first, end - end % MAX_ALLOCATION_UNIT);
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
    if (fastOnly && !export.has(NbdProtocolConstants.FLAG_SEND_FAST_ZERO)) {
      throw new DeviceException(
          IoFailure.NOT_SUPPORTED, name + ": the server does not support fast zeroing");
    }
    if (export.has(NbdProtocolConstants.FLAG_SEND_WRITE_ZEROES)) {
      int flags =
          (options.contains(WriteOption.KEEP_ALLOCATED) ? NbdProtocolConstants.CMD_FLAG_NO_HOLE : 0)
              | (fastOnly ? NbdProtocolConstants.CMD_FLAG_FAST_ZERO : 0);
      runInParts(
          offset,
          length,
          export.blockSizes().maximum(),
          (at, bytes) -> NbdRequest.writeZeroes(at, bytes, flags, durable, export));
    } else {
      runInParts(
          offset,
          length,
          Math.min(ZERO_BYTES, export.blockSizes().maximum()),
          (at, bytes) -> NbdRequest.write(at, ZEROES.slice(0, bytes), durable, export));
    }
  }

  @Override
  public List<Extent> extents(long offset, long length) throws IOException {
    checkRequest("request for extents", offset, length, Long.MAX_VALUE);
    if (length == 0) {
      throw new DeviceException(
          IoFailure.INVALID, name + ": extents were requested for an empty range at " + offset);
    }
    if (export.allocationContext().isEmpty()) {
      return List.of(new Extent(length, false, false));
    }
    int requestLength = (int) Math.min(length, MAX_STATUS_BYTES);
    NbdRequest request = NbdRequest.blockStatus(offset, requestLength);
    run(request);
    return ExtentBlockAligner.toBlocks(request.extents(), export.blockSizes().minimum());
  }

  // ---- request helpers ---------------------------------------------------------------------

  /**
   * Checks that the device is open and that the thread is not interrupted. Operations that send
   * nothing to the server call this method instead of {@link #run}.
   */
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

  private void runUninterruptibly(NbdRequest request) throws IOException {
    link.submit(request);
    request.await(_ -> false, name);
  }

  /** A factory for the request that covers one part of a range. */
  private interface RequestFactory {
    NbdRequest request(long offset, int length);
  }

  private void runInParts(long offset, long length, int maxLength, RequestFactory factory)
      throws IOException {
    long end = offset + length;
    for (long at = offset; at < end; ) {
      int bytes = (int) Math.min(maxLength, end - at);
      NbdRequest request = factory.request(at, bytes);
      if (at == offset) {
        run(request);
      } else {
        runUninterruptibly(request);
      }
      at += bytes;
    }
  }

  private void checkWritable() throws DeviceException {
    if (features.contains(DeviceFeature.READ_ONLY)) {
      throw new DeviceException(
              IoFailure.READ_ONLY,
              name
                  + ": the server offers it for reading only; make the export writable, or"
                  + " assemble the array read-only (assemble --readonly)")
          .selfExplanatory();
    }
  }

  private void checkRequest(String what, long offset, long length, long maxLength)
      throws DeviceException {
    String error = validationError(offset, length, maxLength);
    if (!error.isEmpty()) {
      throw new DeviceException(
          IoFailure.INVALID,
          "%s: %s of %d bytes at %d %s".formatted(name, what, length, offset, error));
    }
  }

  /** Returns a description of why the request is invalid, or an empty string if it is valid. */
  private String validationError(long offset, long length, long maxLength) {
    int block = export.blockSizes().minimum();
    if (offset < 0 || length < 0 || offset > sizeBytes() || length > sizeBytes() - offset) {
      return "reaches outside the device of %d bytes".formatted(sizeBytes());
    } else if (offset % block != 0 || length % block != 0) {
      return "is not a multiple of the block size of %d bytes".formatted(block);
    }
    return length > maxLength ? "is longer than %d bytes".formatted(maxLength) : "";
  }
}
