package io.mirrorctl.manual;

import static com.google.common.base.Preconditions.checkState;
import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;
import java.util.zip.ZipEntry;
import java.util.zip.ZipFile;

/**
 * A build tool that collects the licenses and notices of the third-party software in a package. It
 * reads the staged package rather than the POMs, which name licenses but contain no notices.
 */
public final class ThirdPartyNotices {
  private static final Pattern LEGAL_FILE =
      Pattern.compile("(?i)(?!.*\\.class$)(.*/)?[^/]*(licen[cs]e|notice|copying)[^/]*");

  /** Maps each distinct text to the software that it applies to. */
  private final Map<String, List<String>> texts = new LinkedHashMap<>();

  private ThirdPartyNotices() {}

  /**
   * Writes the notices.
   *
   * @param arguments the program's directory, the JDK, {@code packaging/notices}, and the output
   */
  public static void main(String[] arguments) throws IOException {
    Files.writeString(Path.of(arguments[3]), of(PackageContents.of(arguments)));
  }

  static String of(PackageContents contents) throws IOException {
    var notices = new ThirdPartyNotices();
    var out =
        new StringBuilder(
            """
            Third-party software in mirrorctl

            The packages contain the following software, which remains under its own licenses. The text of
            Apache-2.0 is also the license of mirrorctl.

            The Java runtime is OpenJDK %s from %s.
            Its license is GPL-2.0 with the Classpath exception. The directory java/legal of the installed
            program contains that license, and the notices of the software that the runtime includes.

            """
                .formatted(
                    contents.runtime("JAVA_RUNTIME_VERSION"), contents.runtime("IMPLEMENTOR")));
    notices.addRuntime(contents);
    for (Path jar : contents.jars()) {
      if (PackageContents.isThirdParty(jar)) {
        PackageContents.Terms terms = contents.terms(jar);
        out.append("%-12s%s\n".formatted(terms.license(), jar.getFileName()));
        notices.addLibrary(jar, terms);
      }
    }
    String rule = "=".repeat(80);
    notices.texts.forEach((text, users) ->
        out.append("\n%s\n%s\n%s\n\n%s\n".formatted(rule, String.join("\n", users), rule, text)));
    return out.toString();
  }

  /** Adds the files that exist, because each vendor of a JDK ships different ones. */
  private void addRuntime(PackageContents contents) throws IOException {
    for (Path file :
        List.of(
            contents.jdk().resolve("NOTICE"),
            contents.home().resolve("java/legal/java.base/LICENSE"),
            contents.home().resolve("java/legal/java.base/ASSEMBLY_EXCEPTION"))) {
      if (Files.exists(file)) {
        add("the Java runtime: " + file.getFileName(), Files.readAllBytes(file));
      }
    }
  }

  private void addLibrary(Path jar, PackageContents.Terms terms) throws IOException {
    boolean hasText = !terms.files().isEmpty();
    try (var zip = new ZipFile(jar.toFile())) {
      for (ZipEntry entry : Collections.list(zip.entries())) {
        if (LEGAL_FILE.matcher(entry.getName()).matches()) {
          add(jar.getFileName() + ": " + entry.getName(), zip.getInputStream(entry).readAllBytes());
          hasText = true;
        }
      }
    }
    checkState(
        hasText || terms.license().equals("Apache-2.0"),
        "%s lacks the text of its license; add the text to packaging/notices",
        jar.getFileName());
    for (Path file : terms.files()) {
      add(jar.getFileName().toString(), Files.readAllBytes(file));
    }
  }

  private void add(String user, byte[] bytes) {
    String text = new String(bytes, UTF_8).replace("\r\n", "\n").stripTrailing();
    texts.computeIfAbsent(text, _ -> new ArrayList<>()).add(user);
  }
}
