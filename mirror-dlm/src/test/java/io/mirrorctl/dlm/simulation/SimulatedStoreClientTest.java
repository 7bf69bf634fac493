package io.mirrorctl.dlm.simulation;

import io.mirrorctl.dlm.store.StoreContract;
import java.util.function.BooleanSupplier;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.TestInfo;

class SimulatedStoreClientTest extends StoreContract {
  private final MemoryPeers peers = new MemoryPeers();

  @BeforeEach
  void printSeed(TestInfo test) {
    System.out.println(peers + " " + test.getDisplayName());
  }

  @Override
  protected boolean until(BooleanSupplier condition) {
    return peers.until(condition);
  }

  @Override
  protected Peer peer() {
    return peers.peer();
  }
}
