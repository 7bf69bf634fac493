package io.mirrorctl.example;

import io.mirrorctl.dlm.Locks;
import io.mirrorctl.dlm.lock.LockMode;
import java.nio.ByteBuffer;
import java.time.Duration;

final class Shipping {
  public static void main(String[] args) throws Exception {
    try (var locks = Locks.connect(args[0], "/shop");
        var leader = locks.acquire("/leader", LockMode.EX, Duration.ofDays(1))) {
      var _ = leader.whenLost().thenAccept(reason -> System.out.println("deposed: " + reason));
      int last = leader.value().length == 0 ? 0 : ByteBuffer.wrap(leader.value()).getInt();
      for (int order = last + 1; order <= last + 3 && leader.isHeld(); order++) {
        System.out.println("shipping order " + order);
        leader.setValue(ByteBuffer.allocate(Integer.BYTES).putInt(order).array());
      }
    }
  }
}
