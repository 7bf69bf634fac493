package io.mirrorctl.nbd.client;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.FencingDevice;
import io.mirrorctl.core.block.FencingDevice.Fence;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NodeIdentity;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.function.Consumer;
import java.util.function.Supplier;

/**
 * Notifies a server which dead nodes it must refuse, at once or before it gets another request.
 *
 * <p>Threading: any thread.
 */
final class FenceCalls {
  private final ClientSession.Setup setup;
  private final boolean serverKnowsNodes;
  private final DiskCheck disk;
  private final Supplier<Optional<UUID>> storage;
  private final Consumer<DeviceException> breakOff;

  /**
   * @param storage what the server of the last session had, which was the right one
   * @param breakOff ends the present session: the next one notifies the server before it takes a
   *     request
   */
  FenceCalls(
      ClientSession.Setup setup,
      ServerExport export,
      DiskCheck disk,
      Supplier<Optional<UUID>> storage,
      Consumer<DeviceException> breakOff) {
    this.setup = setup;
    this.serverKnowsNodes = export.storage().isPresent();
    this.disk = disk;
    this.storage = storage;
    this.breakOff = breakOff;
  }

  /** See {@link FencingDevice#fence}. */
  Fence fence(Map<Integer, Long> nodes) throws IOException {
    Optional<NodeIdentity> self = setup.config().node();
    if (self.isEmpty() || !serverKnowsNodes) {
      return Fence.NOT_POSSIBLE;
    }
    List<NodeIdentity> victims = self.get().peers(nodes);
    setup.owed().add(nodes);
    try {
      tellToRefuse(victims, self.get());
      setup.owed().paid(nodes);
      return Fence.DONE;
    } catch (InterruptedIOException e) {
      throw e;
    } catch (IOException e) {
      breakOff("a dead node is to be refused first: " + Outage.words(e));
      return Fence.BEFORE_USE;
    }
  }

  /** See {@link FencingDevice#fenceFirst}. */
  void fenceFirst(Map<Integer, Long> nodes) {
    boolean knows = setup.config().node().isPresent() && serverKnowsNodes;
    if (knows && setup.owed().addNew(nodes)) {
      breakOff("a dead node is to be refused first");
    }
  }

  private void breakOff(String why) {
    // not GONE, with which a session ends in order: what the server has not read must not arrive
    breakOff.accept(new DeviceException(IoFailure.OTHER, setup.uri() + ": " + why));
  }

  private void tellToRefuse(List<NodeIdentity> victims, NodeIdentity self) throws IOException {
    Deadline deadline = Deadline.in(setup.config().connectTimeout(), setup.env().ticker());
    disk.look(deadline); // another disk's server would refuse them as well, in vain
    ClientSocket socket = ClientSocket.connect(setup.uri().address(), deadline);
    try {
      NbdClientTls tls = setup.config().tls();
      if (!ClientHandshake.fence(
          socket, setup.uri(), tls, self, victims, storage.get(), deadline)) {
        throw new DeviceException(
            IoFailure.NOT_SUPPORTED, "the server no longer knows its clients");
      }
    } finally {
      socket.abort();
    }
  }
}
