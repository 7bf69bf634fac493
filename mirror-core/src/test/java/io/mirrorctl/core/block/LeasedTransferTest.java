package io.mirrorctl.core.block;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.simulation.SimDisk;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;

/** Verifies that asynchronous transfers respect the lease in the same way as blocking requests. */
class LeasedTransferTest {
  private final Lease lease = new Lease();
  private final List<Transfer> started = new ArrayList<>();
  private final List<Transfer.Outcome> outcomes = new ArrayList<>();
  private final LeasedDevice device = new LeasedDevice(new ManualCompletionDevice(), lease);

  /** A device that holds started transfers until the test completes them. */
  private final class ManualCompletionDevice extends ForwardingDevice {
    private ManualCompletionDevice() {
      super(new SimDisk("disk", 1 << 20));
    }

    @Override
    public boolean start(Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
      return started.add(transfer);
    }
  }

  private static final class Lease implements IoLease {
    private final List<SectorRange> lateWrites = new ArrayList<>();
    private boolean valid = true;
    private boolean leaseEnded;
    private int submitted;

    @Override
    public void await() throws DeviceException {
      if (leaseEnded) {
        throw new DeviceException(IoFailure.CLOSED, "the lease is over");
      }
      valid = true; // The lease has been renewed.
    }

    @Override
    public boolean tryAdmit() {
      submitted += valid ? 1 : 0;
      return valid;
    }

    @Override
    public boolean isValid() {
      return valid;
    }

    @Override
    public void onCompleted() {
      submitted--;
    }

    @Override
    public void reportLateWrite(String name, SectorRange range) {
      lateWrites.add(range);
    }
  }

  private boolean startWrite() {
    return device.start(
        new NoBatch(),
        512,
        ByteBuffer.allocate(1024),
        new Transfer.Write(false) {
          @Override
          public void ended(Outcome outcome) {
            outcomes.add(outcome);
          }
        });
  }

  private boolean startRead() {
    return device.start(
        new NoBatch(),
        512,
        ByteBuffer.allocate(1024),
        new Transfer.Read() {
          @Override
          public void ended(Outcome outcome) {
            outcomes.add(outcome);
          }
        });
  }

  private static final class NoBatch implements Batch {
    @Override
    public boolean hasRoom() {
      return true;
    }

    @Override
    public void onSubmit(Runnable begin) {}

    @Override
    public void submit() {}
  }

  @Test
  void withAValidLeaseTheResultCounts() {
    assertThat(startWrite()).isTrue();
    assertThat(lease.submitted).isOne();
    assertThat(started.getFirst().mayBegin()).isTrue();
    started.getFirst().ended(Transfer.Outcome.DONE);

    assertThat(outcomes).containsExactly(Transfer.Outcome.DONE);
    assertThat(lease.submitted).isZero();
    assertThat(device.hasRequestsInFlight()).isFalse();
  }

  @Test
  void withoutALeaseNothingIsStarted() {
    lease.valid = false;
    assertThat(startWrite()).isFalse();
    assertThat(started).isEmpty();
    assertThat(device.hasRequestsInFlight()).isFalse();
  }

  /** Otherwise, the node would wait for the transfer before it lets other nodes continue. */
  @Test
  void aTransferThatFailsToStartIsNotCountedAsInFlight() {
    var broken =
        new ForwardingDevice(new SimDisk("broken", 1 << 20)) {
          @Override
          public boolean start(Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
            throw new IllegalStateException("planted");
          }
        };
    var leased = new LeasedDevice(broken, lease);
    Transfer read = Transfer.read(outcomes::add);
    assertThatThrownBy(() -> leased.start(new NoBatch(), 0, ByteBuffer.allocate(512), read))
        .hasMessage("planted");
    assertThat(lease.submitted).isZero();
    assertThat(leased.hasRequestsInFlight()).isFalse();
  }

  @Test
  void anUnsubmittedTransferDoesNotStartAfterTheLeaseEnds() {
    assertThat(startWrite()).isTrue();
    lease.valid = false;
    lease.leaseEnded = true;
    assertThat(started.getFirst().mayBegin()).isFalse();
    started.getFirst().ended(Transfer.Outcome.UNFINISHED);

    assertThat(outcomes).containsExactly(Transfer.Outcome.UNFINISHED);
    assertThat(lease.lateWrites).isEmpty();
    assertThat(lease.submitted).isZero();
  }

  @Test
  void aResultWaitsForTheLease() throws Exception {
    assertThat(startRead()).isTrue();
    assertThat(started.getFirst().mayBegin()).isTrue();
    lease.valid = false;
    started.getFirst().ended(Transfer.Outcome.DONE);

    assertThat(outcomes).hasSize(1);
    assertThat(result().await()).isEqualTo(Transfer.Outcome.DONE);
    assertThat(lease.valid).isTrue();
  }

  @Test
  void aWriteThatCompletesAfterTheLeaseIsLate() {
    assertThat(startWrite()).isTrue();
    assertThat(started.getFirst().mayBegin()).isTrue();
    lease.valid = false;
    lease.leaseEnded = true;
    started.getFirst().ended(Transfer.Outcome.DONE);

    assertThatThrownBy(result()::await).hasMessage("the lease is over");
    assertThat(lease.lateWrites).containsExactly(new SectorRange(1, 3));
  }

  @Test
  void aReadThatCompletesAfterTheLeaseChangedNothing() {
    assertThat(startRead()).isTrue();
    assertThat(started.getFirst().mayBegin()).isTrue();
    lease.valid = false;
    lease.leaseEnded = true;
    started.getFirst().ended(Transfer.Outcome.DONE);

    assertThatThrownBy(result()::await).hasMessage("the lease is over");
    assertThat(lease.lateWrites).isEmpty();
  }

  private Transfer.Result result() {
    return ((Transfer.Deferred) outcomes.getFirst()).result();
  }
}
