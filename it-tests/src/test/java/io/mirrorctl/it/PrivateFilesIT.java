package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Runs commands and servers under a umask that protects nothing. */
@Tag("slow")
class PrivateFilesIT {
  private static final String SCRIPT =
      """
      cd "$0"
      umask 0
      export XDG_STATE_HOME=$PWD/state MIRRORCTL_SOCKET=$PWD/run/n1.sock
      start() {
        local line
        read -r line < <(exec "$@" 2>/dev/null) && [[ $line == ready* ]] && pids+=($!)
      }
      trap 'kill "${pids[@]}"; wait "${pids[@]}"' EXIT
      truncate -s 16M a b spare served refused
      mkswap -q refused
      "$@" create other refused spare --assume-clean && exit 1
      "$@" create vol a b --assume-clean
      start "$@" serve-disk served --nbd unix:disk.nbd
      start "$@" node --name n1 --socket "$MIRRORCTL_SOCKET" --nbd unix:n1.nbd --iscsi 127.0.0.1:0 --assemble vol=a,b
      "$@" add vol spare
      "$@" target create iqn.2026-01.test:disks
      "$@" target allow iqn.2026-01.test:disks any
      find . -mindepth 1 -type s -printf 'socket %p\\n' -o -name '*.target' -printf 'target\\n'
      find . -mindepth 1 -perm /077 ! -type l -printf 'open %p\\n'
      """;

  @TempDir Path directory;

  @Test
  void onlyARefusedDiskKeepsItsMode() {
    List<String> command = new ArrayList<>(List.of("bash", "-ec", SCRIPT, directory.toString()));
    command.addAll(Jvm.mirrorctl());

    List<String> printed = Tool.of(command).run().out().lines().toList();

    assertThat(printed).contains("socket ./n1.nbd", "socket ./disk.nbd", "target");
    assertThat(printed)
        .filteredOn(line -> line.startsWith("open "))
        .containsExactly("open ./refused");
  }
}
