package io.mirrorctl.core.array;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.IoLease;
import io.mirrorctl.core.block.SectorRange;

/** A lease that the test ends explicitly. */
public final class TestLease implements IoLease {
  private volatile boolean expired;

  void expire() {
    expired = true;
  }

  boolean isExpired() {
    return expired;
  }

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
  public void reportLateWrite(String device, SectorRange range) {}
}
