package io.mirrorctl.example;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.mirrorctl.node.TestCluster;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class FailoverTest {
  @TempDir Path directory;

  @Test
  void aWriteSurvivesItsNode() throws Exception {
    try (TestCluster cluster = TestCluster.start(directory, "n1", "n2")) {
      cluster.create("vol", 16 << 20); // on two disks, in use on both nodes
      cluster.node("n1").device("vol").write(0, ByteBuffer.allocate(4096).putInt(0, 42));

      cluster.kill("n1");

      ByteBuffer back = ByteBuffer.allocate(4096);
      cluster.node("n2").device("vol").read(0, back);
      assertEquals(42, back.getInt(0));
    }
  }
}
