package io.mirrorctl.it;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.nbd.server.NbdExports;
import io.mirrorctl.nbd.server.NbdServer;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.function.UnaryOperator;
import java.util.random.RandomGenerator;
import java.util.stream.IntStream;

/**
 * The members of an array whose node will be killed, with access to them for both the node and the
 * test.
 */
interface CrashMembers extends AutoCloseable {

  /** Returns the disks under the names that the node uses. */
  List<?> disks();

  /** Simulates the effect of the node's crash on the members. */
  void simulateCrash(RandomGenerator random) throws IOException, InterruptedException;

  /** Accesses the members directly, bypassing the node. */
  void inspect(TestArrayCreator.Action action) throws IOException;

  @Override
  void close() throws IOException;

  /**
   * Returns members that are files, for which the kernel preserves everything that the dead node
   * wrote.
   */
  static CrashMembers files(List<Path> files) {
    return new CrashMembers() {
      @Override
      public List<?> disks() {
        return files;
      }

      @Override
      public void simulateCrash(RandomGenerator random) {}

      @Override
      public void inspect(TestArrayCreator.Action action) throws IOException {
        TestArrayCreator.onFiles(files, new DeviceAccess.ReadOnly(), action);
      }

      @Override
      public void close() {}
    };
  }

  /**
   * Returns members that are NBD exports of another machine and lose power together with the node.
   * Each unflushed sector is either kept or lost.
   *
   * @param wrapper how each disk is presented to the node
   */
  static CrashMembers losingPower(
      Path socket, List<SimDisk> disks, UnaryOperator<BlockDevice> wrapper) throws IOException {
    return new PowerLoss(socket, disks, wrapper);
  }

  /** See {@link #losingPower}. */
  final class PowerLoss implements CrashMembers {
    private final Path socket;
    private final List<SimDisk> disks;
    private final UnaryOperator<BlockDevice> wrapper;
    private final NbdExports exports = new NbdExports();
    private final NbdServer server;

    private PowerLoss(Path socket, List<SimDisk> disks, UnaryOperator<BlockDevice> wrapper)
        throws IOException {
      this.socket = socket;
      this.disks = new ArrayList<>(disks);
      this.wrapper = wrapper;
      IntStream.range(0, disks.size()).forEach(this::export);
      server = NbdServer.start(NbdServerConfig.on(new Endpoint.Unix(socket)), exports);
    }

    private void export(int number) {
      exports.add("m" + number, wrapper.apply(disks.get(number)), "");
    }

    @Override
    public List<?> disks() {
      return IntStream.range(0, disks.size())
          .mapToObj(number -> "nbd+unix:///m%d?socket=%s".formatted(number, socket))
          .toList();
    }

    @Override
    public void simulateCrash(RandomGenerator random) throws InterruptedException {
      for (int number = 0; number < disks.size(); number++) {
        disks.get(number).powerCut(random);
        exports.remove("m" + number, Duration.ZERO);
        disks.set(number, disks.get(number).reopen());
        export(number);
      }
    }

    @Override
    public void inspect(TestArrayCreator.Action action) throws IOException {
      action.run(List.copyOf(disks));
    }

    @Override
    public void close() throws IOException {
      server.close();
    }
  }
}
