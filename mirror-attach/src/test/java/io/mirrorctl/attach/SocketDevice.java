package io.mirrorctl.attach;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.attach.worker.AttachedDeviceGeometry;
import io.mirrorctl.attach.worker.DeviceDescriptors;
import io.mirrorctl.attach.worker.NativeFileDescriptor;
import io.mirrorctl.attach.worker.RequestLog;
import io.mirrorctl.attach.worker.WorkerConfig;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.server.TestServer;
import java.io.IOException;
import java.lang.foreign.Arena;
import java.lang.foreign.MemorySegment;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CopyOnWriteArrayList;

/** An attached device for which the test plays the kernel's NBD client. */
final class SocketDevice implements AttachWorkerSupervisor.Device, AutoCloseable {
  private static final int BYTES = 1 << 16;
  private static final int SECTOR = 512;

  final String name;
  final SimDisk disk;
  final NativeFileDescriptor log;
  final DeviceDescriptors descriptors;
  final WorkerConfig config;
  final List<AttachmentStateTracker.Snapshot> states = new CopyOnWriteArrayList<>();
  volatile List<Path> directories = List.of();
  AttachWorkerSupervisor supervisor;
  private final NativeFileDescriptor kernel;
  private long cookie;

  /** Creates a device whose requests wait until the server exports {@link #disk}. */
  SocketDevice(String name, TestServer server) throws IOException {
    this.name = name;
    disk = new SimDisk(name, BYTES);
    List<NativeFileDescriptor> ends = NativeFileDescriptor.socketPair();
    kernel = ends.getFirst();
    log = RequestLog.create(BYTES);
    descriptors = DeviceDescriptors.create(ends.getLast(), log, false);
    config =
        new WorkerConfig(
            List.of(NbdUri.parse(server.uri(name))),
            NbdClientTls.DEFAULT,
            new ExclusiveClientAttachLock.Client(new UUID(1, name.hashCode()), "h1"),
            Optional.empty(),
            "",
            new AttachedDeviceGeometry(BYTES, SECTOR, true),
            false,
            Path.of("unused"));
  }

  /** Creates a new supervisor for this device. */
  AttachWorkerSupervisor supervise(SharedWorker shared) {
    var tracker = new AttachmentStateTracker(name, config.nodes(), 0, states::add);
    supervisor = new AttachWorkerSupervisor(shared, config, tracker, this, Env.system());
    return supervisor;
  }

  void awaitState(AttachmentStatus.State state, String reason) {
    await()
        .atMost(TestTimeout.AFTER)
        .until(() ->
            states.stream()
                .anyMatch(seen -> seen.state() == state && seen.reason().contains(reason)));
  }

  /** Sends a request to fill a sector with a value, which is also the sector's number. */
  void startWrite(int value) throws IOException {
    startWrite(value, NbdProtocolConstants.REQUEST_MAGIC);
  }

  void startWrite(int value, int magic) throws IOException {
    ByteBuffer request = ByteBuffer.allocateDirect(NbdProtocolConstants.REQUEST_BYTES + SECTOR);
    request.putInt(magic).putInt(NbdProtocolConstants.CMD_WRITE).putLong(++cookie);
    request.putLong((long) value * SECTOR).putInt(SECTOR);
    MemorySegment.ofBuffer(request).fill((byte) value);
    kernel.send(MemorySegment.ofBuffer(request.clear()), request.capacity());
  }

  /** Waits for the reply to the last request, and checks that the request has succeeded. */
  void awaitReply() throws IOException {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment reply = arena.allocate(NbdProtocolConstants.SIMPLE_REPLY_BYTES);
      assertThat(kernel.receive(reply)).isEqualTo(reply.byteSize());
      assertThat(reply.asByteBuffer().getInt(4)).as("errno").isZero();
      assertThat(reply.asByteBuffer().getLong(8)).as("cookie").isEqualTo(cookie);
    }
  }

  void write(int value) throws IOException {
    startWrite(value);
    awaitReply();
    assertWritten(value);
  }

  void assertWritten(int value) {
    assertThat(disk.peek((long) value * SECTOR, SECTOR)).containsOnly(value);
  }

  /** Waits until the other end of the kernel's socket has been closed or shut down. */
  void awaitEnd() throws IOException {
    try (Arena arena = Arena.ofConfined()) {
      assertThat(kernel.receive(arena.allocate(1))).isZero();
    }
  }

  @Override
  public void resize(long bytes) {}

  @Override
  public void onClosed() {}

  @Override
  public List<Path> directories() {
    return directories;
  }

  @Override
  public void close() {
    if (supervisor == null) {
      descriptors.close();
    } else {
      supervisor.close();
    }
    kernel.close();
  }
}
