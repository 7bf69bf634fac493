package io.mirrorctl.node;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import com.google.common.collect.Range;
import com.google.common.collect.RangeSet;
import com.google.common.collect.TreeRangeSet;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.iscsi.PlainInitiator;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.IscsiHosts.Host;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.targets.IscsiTargetMultipathMode;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Tests which clients of a node get their responses while a change is still in a disk's cache. */
@Tag("slow")
class WriteThroughTest {
  private static final int SECTOR = 512;
  private static final long OFFSET = 6 << 20;
  private static final long BLOCK = OFFSET / SECTOR;

  /** The part of a member that holds the clients' changes, and no metadata. */
  private static final Range<Long> DATA = Range.closedOpen(OFFSET, 2 * OFFSET);

  @TempDir private Path directory;

  /** The changes of a member since the last check, and those that are only in its cache. */
  private final RangeSet<Long> changed = TreeRangeSet.create();

  private final RangeSet<Long> cached = TreeRangeSet.create();

  private final AtomicBoolean losesCache = new AtomicBoolean();

  private interface Command {
    void run() throws IOException;
  }

  private final class WatchedDisk extends ForwardingDevice {
    WatchedDisk(BlockDevice disk) {
      super(disk);
    }

    private void change(long offset, long length, Set<WriteOption> options, Command change)
        throws IOException {
      synchronized (cached) {
        change.run();
        Range<Long> range = Range.closedOpen(offset, offset + length);
        changed.add(range);
        if (!options.contains(WriteOption.DURABLE)) {
          cached.add(range);
        }
      }
    }

    @Override
    public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
      change(offset, from.remaining(), options, () -> super.write(offset, from, options));
    }

    @Override
    public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
      change(offset, length, options, () -> super.writeZeroes(offset, length, options));
    }

    @Override
    public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
      change(offset, length, options, () -> super.discard(offset, length, options));
    }

    @Override
    public void flush() throws IOException {
      if (losesCache.get()) {
        throw new DeviceException(IoFailure.VOLATILE_LOSS, "the cache is lost");
      }
      synchronized (cached) {
        super.flush();
        cached.clear();
      }
    }
  }

  private IscsiHosts hosts() throws Exception {
    return new IscsiHosts(directory, true).withDiskPaths(WatchedDisk::new);
  }

  private boolean isCachedAfter(Command command) throws IOException {
    synchronized (cached) {
      changed.clear();
      cached.clear();
    }
    command.run();
    synchronized (cached) {
      assertThat(changed.intersects(DATA)).as("the disk has received the change").isTrue();
      return cached.intersects(DATA);
    }
  }

  private void assertDurable(String name, Command command) throws IOException {
    assertThat(isCachedAfter(command)).as("%s is only in the cache", name).isFalse();
  }

  /** Repeats the command if the array's own flush has happened to empty the cache. */
  private void assertCached(Command command) {
    await().atMost(TestTimeout.AFTER).until(() -> isCachedAfter(command));
  }

  private static byte[] sectors(int... contents) {
    byte[] data = new byte[contents.length * SECTOR];
    for (int i = 0; i < contents.length; i++) {
      Arrays.fill(data, i * SECTOR, (i + 1) * SECTOR, (byte) contents[i]);
    }
    return data;
  }

  private void assertEveryCommandIsDurable(PlainInitiator initiator) throws IOException {
    assertDurable("WRITE(6)", () -> initiator.send("0a %06x 01 00".formatted(BLOCK), sectors(1)));
    assertDurable("WRITE(10)", () -> initiator.writeCached((int) BLOCK, 2));
    assertDurable(
        "COMPARE AND WRITE",
        () -> initiator.send("89 00 %016x 000000 01 00 00".formatted(BLOCK), sectors(2, 3)));
    String same = "93 %02x %016x 00000800 00 00";
    assertDurable("WRITE SAME", () -> initiator.send(same.formatted(0, BLOCK), sectors(4)));
    byte[] copy = copyList(initiator.identifier());
    assertDurable(
        "EXTENDED COPY",
        () -> initiator.send("83 00 0000000000000000 %08x 00 00".formatted(copy.length), copy));
    assertDurable(
        "WRITE SAME with UNMAP", () -> initiator.send(same.formatted(8, BLOCK), sectors(0)));
    byte[] unmap =
        ByteBuffer.allocate(24)
            .putShort(0, (short) 22)
            .putShort(2, (short) 16)
            .putLong(8, BLOCK)
            .putInt(16, 4096)
            .array();
    assertDurable("UNMAP", () -> initiator.send("42 00 00000000 00 0018 00", unmap));
  }

  /** Returns the parameters of a copy within the unit. */
  private static byte[] copyList(long unit) {
    return ByteBuffer.allocate(76)
        .putShort(2, (short) 32)
        .putInt(8, 28)
        .putInt(16, 0xe4000000)
        .putInt(20, 0x01030008)
        .putLong(24, unit)
        .putInt(48, 0x02000018)
        .putShort(58, (short) 8)
        .putLong(60, BLOCK)
        .putLong(68, BLOCK + 2048)
        .array();
  }

  @Test
  void everyScsiCommandIsDurable() throws Exception {
    try (IscsiHosts hosts = hosts();
        var initiator =
            PlainInitiator.loginWithRetries(
                hosts.startWithTarget(Optional.empty()).awaitPortal())) {
      assertEveryCommandIsDurable(initiator);
    }
  }

  @ParameterizedTest
  @EnumSource(names = {"PROXY", "BALANCED"})
  void everyForwardedScsiCommandIsDurable(IscsiTargetMultipathMode mode) throws Exception {
    try (IscsiHosts hosts = hosts().withInterlink(directory.resolve("pki"))) {
      Host master = hosts.startWithTarget(Optional.of(mode));
      Endpoint other = hosts.start("b").awaitPortal();
      await()
          .atMost(TestTimeout.AFTER)
          .ignoreExceptions()
          .until(() -> {
            try (var probe = PlainInitiator.loginWithRetries(other)) {
              return probe.read(0) == 0;
            }
          });
      try (var owner = PlainInitiator.loginWithRetries(master.awaitPortal());
          var initiator = PlainInitiator.loginWithRetries(other)) {
        owner.write((int) BLOCK, 9); // The master then holds the range, and is sent the next write.
        assertEveryCommandIsDurable(initiator);
      }
    }
  }

  private NbdUri export(Host host) throws IOException {
    Endpoint address =
        host.node
            .export(new Endpoint.Unix(directory.resolve(host.node.name() + ".nbd")))
            .getFirst();
    return new NbdUri(false, address, "vol", Optional.empty());
  }

  private static Command write(BlockDevice client, int bytes) {
    return () -> client.write(OFFSET, ByteBuffer.allocate(bytes).put(0, (byte) 1));
  }

  @Test
  void everyNbdRequestIsDurable() throws Exception {
    try (IscsiHosts hosts = hosts();
        var client =
            NbdDevice.connect(export(hosts.start("a")), NbdClientConfig.DEFAULT, Env.system())) {
      assertDurable("a small write", write(client, SECTOR));
      assertDurable("a large write", write(client, 1 << 20));
      assertDurable("zeroes", () -> client.writeZeroes(OFFSET, 1 << 19, WriteOption.NONE));
      assertDurable("a trim", () -> client.discard(OFFSET, 1 << 20, WriteOption.NONE));
    }
  }

  @Test
  void anAttachmentKeepsTheCache() throws Exception {
    var host = new ExclusiveClientAttachLock.Client(new UUID(1, 1), "h1");
    try (IscsiHosts hosts = hosts();
        var client =
            NbdDevice.attach(
                export(hosts.start("a")), NbdClientConfig.DEFAULT, host, false, Env.system())) {
      assertCached(write(client, SECTOR));
    }
  }

  @Test
  void aProgramLearnsOfALossThatHasFailedAnotherClientsFlush() throws Exception {
    try (IscsiHosts hosts = hosts()) {
      Host host = hosts.start("a");
      var _ =
          host.node.execute(new NodeRequest.Fail("vol", hosts.assemble(false).disks().getFirst()));
      try (BlockDevice program = host.node.device("vol");
          BlockDevice other = host.node.device("vol")) {
        write(program, SECTOR).run();
        losesCache.set(true);
        assertThatThrownBy(other::flush).isInstanceOf(IOException.class);
        losesCache.set(false);

        assertThatThrownBy(program::flush).isInstanceOf(DeviceException.class);
      }
    }
  }

  @Test
  void theSettingGivesNbdClientsTheCache() throws Exception {
    try (IscsiHosts hosts = hosts().withWriteCache();
        var client =
            NbdDevice.connect(export(hosts.start("a")), NbdClientConfig.DEFAULT, Env.system())) {
      assertCached(write(client, SECTOR));
    }
  }

  @Test
  void theSettingGivesInitiatorsTheCache() throws Exception {
    try (IscsiHosts hosts = hosts().withWriteCache();
        var initiator =
            PlainInitiator.loginWithRetries(
                hosts.startWithTarget(Optional.empty()).awaitPortal())) {
      assertCached(() -> initiator.writeCached((int) BLOCK, 1));
    }
  }
}
