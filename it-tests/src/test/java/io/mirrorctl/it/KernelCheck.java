package io.mirrorctl.it;

import io.mirrorctl.core.block.HostPrerequisites;
import java.net.URISyntaxException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;

/**
 * Verifies member images with the md driver of Debian's kernel, which assembles, resyncs and scrubs
 * copies of them in a virtual machine. A run takes 15 to 90 s. The first run downloads about 700 MB
 * into {@code $KC_CACHE}, by default {@code /tmp/md-kernel-check-cache}. Requires root and Debian.
 */
public final class KernelCheck {
  private static final String VERDICT = "KERNEL-CHECK ";
  private static final String OK = VERDICT + "ok ";

  /** What the kernel does before a power cut. */
  public enum Step {
    /** It writes 1 MiB of the letter w to the start of the array. */
    WRITE,
    /** It completes any resync. */
    RESYNC,
    /** It receives no request for long enough to clear the bits that it does not need. */
    IDLE
  }

  private final List<Path> members;
  private final List<String> options = new ArrayList<>();

  private KernelCheck(List<Path> members) {
    this.members = members;
  }

  /** Creates a check for the members of one array, given as plain or xz-compressed images. */
  public static KernelCheck of(Path... members) {
    return new KernelCheck(List.of(members));
  }

  /** Sets the node ID, 1 or 2, that the kernel uses for a clustered array. */
  public KernelCheck asNode(int id) {
    return option("-n", id);
  }

  /** Requires the whole array to have this SHA-256 hash after any resync. */
  public KernelCheck expectSha256(String sha256) {
    return option("-s", sha256);
  }

  /** Saves the members as the kernel left them in a directory, as m0.img and so on. */
  public KernelCheck keepIn(Path directory) {
    return option("-o", directory);
  }

  /** Assembles read-only: no resync, no scrub, nothing is written. */
  public KernelCheck readOnly() {
    options.add("-r");
    return this;
  }

  /** At the end, writes 1 MiB of the letter w to the start of the array. */
  public KernelCheck writing() {
    options.add("-w");
    return this;
  }

  /** Cuts the power after a step that directly follows the assembly. */
  public KernelCheck cutPowerAfter(Step step) {
    return option("-k", step.name().toLowerCase(Locale.ROOT));
  }

  private KernelCheck option(String name, Object value) {
    options.addAll(Arrays.asList(name, value.toString()));
    return this;
  }

  /** Runs the check, which must succeed, and returns the kernel's results. */
  public Map<String, String> run() {
    HostPrerequisites.requireRoot();
    HostPrerequisites.requirePrograms("apt-get", "qemu-system-x86_64", "mke2fs", "xz");
    var command = new ArrayList<Object>(List.of("bash", script()));
    command.addAll(options);
    command.addAll(members);
    return verdict(Tool.of(command).runUnchecked().out());
  }

  private static Path script() {
    try {
      return Path.of(KernelCheck.class.getResource("/kernel/kernel-check.sh").toURI());
    } catch (URISyntaxException e) {
      throw new IllegalStateException(e);
    }
  }

  /** Parses the verdict in the script's output. Fails if the kernel rejected the members. */
  static Map<String, String> verdict(String output) {
    String verdict =
        output.lines().filter(line -> line.startsWith(VERDICT)).reduce("", (a, b) -> b);
    if (!verdict.startsWith(OK)) {
      throw new AssertionError("the kernel does not accept these members:\n" + output);
    }
    var values = new LinkedHashMap<String, String>();
    for (String field : verdict.substring(OK.length()).strip().split(" +", -1)) {
      int equals = field.indexOf('=');
      values.put(field.substring(0, equals), field.substring(equals + 1));
    }
    return values;
  }
}
