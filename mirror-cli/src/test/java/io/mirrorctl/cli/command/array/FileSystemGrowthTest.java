package io.mirrorctl.cli.command.array;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.node.daemon.ArrayHolder;
import io.mirrorctl.node.daemon.FileSystemUsage;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Test;

class FileSystemGrowthTest {
  private static FileSystemUsage on(String host) {
    var half = new FileSystemUsage.Amount(100, 50, 50);
    return new FileSystemUsage("vol", host, "/data", "ext4", false, true, half, half, false);
  }

  @Test
  void theFormerHolderIsNotNamedAfterATakeover() {
    var holder = new ArrayHolder(Optional.of("h2"), Optional.empty(), List.of());
    assertThat(FileSystemGrowth.remaining("vol", holder, List.of(on("old"), on("new"))).host())
        .contains("h2");
    assertThat(FileSystemGrowth.remaining("vol", holder, List.of(on("new"))).host())
        .contains("new");
  }
}
