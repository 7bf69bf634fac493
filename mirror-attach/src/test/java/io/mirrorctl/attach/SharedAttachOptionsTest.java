package io.mirrorctl.attach;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatExceptionOfType;

import io.mirrorctl.attach.AttachmentServiceChannel.Message;
import io.mirrorctl.attach.AttachmentServiceChannel.MessageType;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.SharedAttachLock.Terms;
import io.mirrorctl.nbd.server.TestServer;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(TestTimeout.SECONDS)
class SharedAttachOptionsTest {
  private static final UUID CLIENT = new UUID(1, 2);
  private static final SharedAttachOptions DEFAULTS = new SharedAttachOptions(Optional.empty());
  private static final SharedAttachOptions GIVEN =
      new SharedAttachOptions(Optional.of(Duration.ofSeconds(45)));

  private static BlockDeviceAttachment.Request request(String uri, SharedAttachOptions options) {
    return new BlockDeviceAttachment.Request(
        "vol",
        List.of(NbdUri.parse(uri)),
        NbdClientTls.DEFAULT,
        BlockDeviceBackend.FUSE,
        Optional.empty(),
        "",
        true,
        Optional.of(CLIENT),
        AttachmentOwner.USER,
        Optional.of(options));
  }

  @Test
  void theClusterSuppliesTheDefaultTimeout() {
    var terms = new Terms(Duration.ofSeconds(90));

    assertThat(DEFAULTS.accept(terms).ioTimeout()).hasSeconds(90);
    assertThat(GIVEN.accept(terms).ioTimeout()).hasSeconds(45);
  }

  @Test
  void theAttachServiceGetsARequestThatEarlierReleasesRefuse() {
    for (SharedAttachOptions options : List.of(DEFAULTS, GIVEN)) {
      BlockDeviceAttachment.Request request = request("nbd+unix:///vol?socket=/unused", options);

      Message message = Message.attach(request, CLIENT);

      assertThat(message.type()).isEqualTo(MessageType.ATTACH_SHARED);
      assertThat(message.toRequest()).isEqualTo(request);
    }
  }

  @Test
  void aWaitingAttachDoesNotWaitForAnArrayThatCannotBeShared() {
    try (var server = TestServer.start().with("vol", new SimDisk("vol", 1 << 16))) {
      assertThatExceptionOfType(DeviceException.class)
          .isThrownBy(() ->
              FirstNodeConnector.connect(
                  request(server.uri("vol"), DEFAULTS),
                  new ExclusiveClientAttachLock.Client(CLIENT, "h1"),
                  _ -> {},
                  () -> false,
                  StallTolerantClock.env()))
          .extracting(DeviceException::failure)
          .isEqualTo(IoFailure.NOT_SUPPORTED);
    }
  }
}
