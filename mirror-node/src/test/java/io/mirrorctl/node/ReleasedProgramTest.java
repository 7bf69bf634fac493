package io.mirrorctl.node;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.array.NewFiles;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.dlm.message.ClusterMessage.ChangeCapacity;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import java.io.IOException;
import java.lang.classfile.ClassFile;
import java.lang.classfile.ClassTransform;
import java.lang.classfile.instruction.InvokeInstruction;
import java.lang.reflect.Method;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import javax.tools.ToolProvider;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * Tests that a program written for the first release still works, both as originally compiled and
 * when recompiled.
 */
class ReleasedProgramTest {
  @TempDir private Path directory;

  @SuppressWarnings("unchecked")
  private static List<Object> run(String method, Object... arguments) throws Exception {
    for (String program : List.of("released.Embedder", "released.Engine")) {
      for (Method candidate : Class.forName(program).getMethods()) {
        if (candidate.getName().equals(method)) {
          return (List<Object>) candidate.invoke(null, arguments);
        }
      }
    }
    throw new AssertionError("no method " + method);
  }

  @Tag("slow")
  @ParameterizedTest
  @ValueSource(strings = {"Embedder", "Engine"})
  void aReleasedProgramStillCompiles(String program) throws Exception {
    Path source = directory.resolve(program + ".java");
    Files.copy(Path.of("src/test/resources/released/" + program + ".java.txt"), source);

    assertThat(
            ToolProvider.getSystemJavaCompiler()
                .run(
                    null,
                    null,
                    null,
                    "-XDsuppressNotes",
                    "-proc:none",
                    "-cp",
                    System.getProperty("java.class.path"),
                    "-d",
                    directory.toString(),
                    source.toString()))
        .isZero();
  }

  /** Returns the released class, changed only in the address that it passes to {@code export}. */
  private static Class<?> embedderExportingAt(String address) throws IOException {
    ClassFile format = ClassFile.of();
    byte[] changed =
        format.transformClass(
            format.parse(Path.of("src/test/resources/released/Embedder.class")),
            ClassTransform.transformingMethodBodies((code, element) -> {
              if (element instanceof InvokeInstruction call && call.name().equalsString("export")) {
                code.pop().ldc(address);
              }
              code.with(element);
            }));
    return new ClassLoader(ReleasedProgramTest.class.getClassLoader()) {
      Class<?> define() {
        return defineClass("released.Embedder", changed, 0, changed.length);
      }
    }.define();
  }

  private Object[] argumentsWithANewArray() throws IOException {
    List<Path> disks = List.of(directory.resolve("a.img"), directory.resolve("b.img"));
    new NewFiles(disks, 8 << 20, 0).make("vol", BitmapKind.INTERNAL, "", 0, Env.system());
    return new Object[] {directory, disks.get(0).toString(), disks.get(1).toString()};
  }

  @Test
  void aReleasedProgramCannotOpenAPortWithoutCertificates() throws Exception {
    Object[] arguments = argumentsWithANewArray();

    assertThatThrownBy(() -> run("alone", arguments))
        .cause()
        .isInstanceOf(IOException.class)
        .hasMessageContainingAll("127.0.0.1:0", "unix:PATH", "withTls", "withInsecure");
  }

  @Test
  @SuppressWarnings({"unchecked", "deprecation"})
  void aReleasedProgramStartsANodeAndQueriesItsArray() throws Exception {
    String address = "unix:" + directory.resolve("export");
    Method alone =
        embedderExportingAt(address).getMethod("alone", Path.class, String.class, String.class);

    assertThat((List<Object>) alone.invoke(null, argumentsWithANewArray()))
        .containsExactly(
            "vol",
            2,
            "internal",
            List.of("in-sync", "in-sync"),
            Optional.empty(),
            1,
            Optional.empty(),
            io.mirrorctl.cli.nbd.NbdAddress.parse(address),
            "vol stopped",
            Optional.empty(),
            true,
            false);
  }

  @Test
  void aReleasedProgramJoinsAClusterAndListsItsNodes() throws Exception {
    try (var zookeeper =
        EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory.resolve("zk")))) {
      assertThat(run("together", directory, zookeeper.connectString()))
          .containsExactly(
              "n1",
              "c",
              "n2",
              List.of("n1", "n2"),
              "up",
              OptionalInt.empty(),
              Optional.empty(),
              true);
    }
  }

  @Test
  void aReleasedProgramUsesATestCluster() throws Exception {
    assertThat(run("tested", directory.resolve("cluster")))
        .containsExactly(42, List.of("n1", "n2"));
  }

  @Test
  void aReleasedProgramUsesALocalMirrorAndReplacesADisk() throws Exception {
    List<Path> disks = List.of(directory.resolve("a.img"), directory.resolve("b.img"));
    new NewFiles(disks, 8 << 20, 0).make("vol", BitmapKind.INTERNAL, "", 0, Env.system());
    Path third = Files.createFile(directory.resolve("c.img"));
    try (var file = FileChannel.open(third, StandardOpenOption.WRITE)) {
      file.write(ByteBuffer.allocate(1), Files.size(disks.get(0)) - 1);
    }

    assertThat(run("mirror", disks.get(0), disks.get(1), third))
        .containsExactly("on both disks", "NEW", 0, 2);
  }

  @Test
  void aReleasedProgramAcquiresLocksAndBroadcasts() throws Exception {
    try (var zookeeper =
        EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory.resolve("zk")))) {
      assertThat(run("locks", zookeeper.connectString()))
          .containsExactly(2, List.of(new ChangeCapacity(2)), true);
    }
  }

  @Test
  void aReleasedProgramReadsBackItsSettings() throws Exception {
    Path file = Path.of("a.pem");
    assertThat(run("settings", file))
        .containsExactly(
            "REQUIRE", Optional.of(file), Optional.of(file), false, Optional.of("true"), true);
  }
}
