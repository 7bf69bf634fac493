package io.mirrorctl.example;

import io.mirrorctl.dlm.Locks;
import io.mirrorctl.dlm.lock.LockMode;
import java.time.Duration;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.RetryOneTime;

final class Orders {
  public static void main(String[] args) throws Exception {
    try (var curator = CuratorFrameworkFactory.newClient(args[0], new RetryOneTime(1000))) {
      curator.start();
      try (var locks = Locks.using(curator, "/shop"); // or Locks.connect(args[0], "/shop")
          var held = locks.acquire("/orders/42", LockMode.EX, Duration.ofSeconds(5))) {
        System.out.println("order 42 is locked with token " + held.fencingToken());
      }
    }
  }
}
