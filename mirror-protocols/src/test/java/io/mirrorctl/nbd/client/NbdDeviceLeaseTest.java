package io.mirrorctl.nbd.client;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.IoLease;
import io.mirrorctl.core.block.LeasedDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.nbd.NbdProtocolConstants;
import java.util.concurrent.Future;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.Test;

/** Tests which requests reach a server when the node's lease expires in the middle of a request. */
class NbdDeviceLeaseTest extends FakeServerSetup {
  private final Lease lease = new Lease();

  private static final class Lease implements IoLease {
    private volatile boolean expired;

    @Override
    public void await() throws DeviceException {
      if (expired) {
        throw new DeviceException(IoFailure.CLOSED, "the lease is over");
      }
    }

    @Override
    public boolean isValid() {
      return !expired;
    }

    @Override
    public void reportLateWrite(String name, SectorRange range) {}
  }

  @Test
  void noFurtherPartOfALongRangeIsSentWhenTheLeaseHasEnded() throws Exception {
    server.flags = FakeServer.ALL_FLAGS & ~NbdProtocolConstants.FLAG_SEND_WRITE_ZEROES;
    connect();
    server.script =
        (_, _) -> {
          lease.expired = true;
          return false;
        };
    var leased = new LeasedDevice(device, lease);
    assertFails(IoFailure.CLOSED, () -> leased.writeZeroes(0, SIZE, WriteOption.NONE));
    assertThat(server.requests()).hasSize(1);
  }

  @Test
  void aRequestWaitingForAConnectionIsNotSentAfterTheLeaseHasEnded() throws Exception {
    connect();
    server.crash();
    awaitConnection(NbdStatus.Connection.RECONNECTING);
    var leased = new LeasedDevice(device, lease);
    Future<Void> write =
        start(() -> {
          leased.write(0, filled(7), WriteOption.NONE);
          return null;
        });
    Awaitility.await().until(leased::hasRequestsInFlight);
    lease.expired = true;
    server.start();
    assertFutureFails(write, IoFailure.CLOSED, "the lease is over");
    assertThat(server.requests()).isEmpty();
  }
}
