package io.mirrorctl.node.daemon.nbd;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.nbd.server.NbdExports;
import io.mirrorctl.nbd.server.NbdServer;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.daemon.sharing.AttachLocks;
import java.io.IOException;
import java.nio.file.Path;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class LunNbdWriteGuardTest {
  private static final UUID VOL = new UUID(1, 1);

  @TempDir private Path directory;
  private final NbdExports exports = new NbdExports();
  private final LunNbdWriteGuard guard = new LunNbdWriteGuard(exports);
  private NbdServer server;

  @BeforeEach
  void start() throws IOException {
    server = NbdServer.start(NbdServerConfig.on(new Endpoint.Unix(socket())), exports);
    export("vol");
  }

  @AfterEach
  void stop() throws IOException {
    server.close();
  }

  private void export(String name) {
    guard.export(
        VOL,
        name,
        new SimDisk("disk", 1 << 20),
        () -> false,
        new AttachLocks(ExclusiveClientAttachLock.processLocal(), Optional.empty()),
        Optional.empty());
  }

  private Path socket() {
    return directory.resolve("nbd");
  }

  private NbdDevice connect() throws IOException {
    return NbdDevice.connect(uri(), NbdClientConfig.DEFAULT, Env.system());
  }

  private NbdUri uri() {
    return NbdUri.parse("nbd+unix:///vol?socket=" + socket());
  }

  private void assertReadOnly() {
    assertThatThrownBy(this::connect).hasMessageContaining("the export is read-only");
  }

  @Test
  void checkingWhetherAnArrayIsReservedForInitiatorsBlocksNoClient() throws IOException {
    guard.claim(VOL);
    assertThat(guard.isExclusive(VOL)).isTrue();
    assertReadOnly();

    guard.release(VOL);
    assertThat(guard.isExclusive(VOL)).isFalse();
    connect().close();
  }

  @Test
  void anArrayIsReservedOnceItsLastWriterDisconnects() throws IOException {
    try (NbdDevice _ = connect()) {
      assertThatThrownBy(() -> guard.claim(VOL)).hasMessageContaining("vol is writable by");
      assertThat(guard.claimElsewhere(VOL)).hasSize(1);
      assertThat(guard.isExclusive(VOL)).isFalse();
    }
    await().until(() -> guard.isExclusive(VOL));
  }

  @Test
  void anAttachedArrayMustBeDetachedFirst() throws IOException {
    var host = new ExclusiveClientAttachLock.Client(new UUID(1, 1), "h1");
    NbdDevice device = NbdDevice.attach(uri(), NbdClientConfig.DEFAULT, host, false, Env.system());
    assertThatThrownBy(() -> guard.claim(VOL))
        .hasMessageContaining("host h1 has attached it: run mirrorctl detach vol there");
    device.detach();
    guard.claim(VOL);
  }

  @Test
  void anArrayThatRestartsAsALunIsReadOnly() throws Exception {
    guard.claim(VOL);
    assertThat(exports.remove("vol")).isTrue();
    export("vol");
    assertReadOnly();
  }

  @Test
  void writersPreventMappingEvenIfTheArrayIsOpenUnderAnotherName() throws Exception {
    export("look");
    try (NbdDevice _ = connect()) {
      assertThatThrownBy(() -> guard.claim(VOL)).hasMessageContaining("vol is writable by");
      assertThat(exports.remove("look")).isTrue();
      assertThatThrownBy(() -> guard.claim(VOL)).hasMessageContaining("vol is writable by");
      assertThat(guard.claimElsewhere(VOL)).hasSize(1);
      assertThat(guard.isExclusive(VOL)).isFalse();
    }
    await().until(() -> guard.isExclusive(VOL));

    guard.release(VOL);
    connect().close();
  }
}
