package io.mirrorctl.core.format;

import com.google.common.base.Splitter;
import com.google.common.cache.CacheBuilder;
import com.google.common.primitives.Bytes;
import io.mirrorctl.core.Seeds;
import java.io.IOException;
import java.io.InputStream;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.tukaani.xz.XZInputStream;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.json.JsonMapper;

/** A set of member images written by a Linux kernel, with the known facts about them. */
public record KernelFixture(String name) {
  private static final String ROOT = "/kernel/fixtures/";
  private static final Splitter LINES = Splitter.on('\n').trimResults().omitEmptyStrings();

  /** The blocks of the images that have been decompressed, which takes longer than most tests. */
  private static final Map<String, List<ByteBuffer>> IMAGES =
      CacheBuilder.newBuilder().softValues().<String, List<ByteBuffer>>build().asMap();

  /** The fixture whose bitmap has a different format from all others. */
  public static final KernelFixture LOCKLESS = new KernelFixture("N5-lockless");

  /** Returns all fixtures except {@link #LOCKLESS}. */
  public static List<KernelFixture> all() {
    try (InputStream in = KernelFixture.class.getResourceAsStream(ROOT + "index.txt")) {
      return LINES
          .splitToStream(new String(in.readAllBytes(), StandardCharsets.UTF_8))
          .map(KernelFixture::new)
          .toList();
    } catch (IOException e) {
      throw new AssertionError(e);
    }
  }

  /** Returns the subset of {@link #all} that this build reads. */
  public static List<KernelFixture> some() {
    List<KernelFixture> all = all();
    return all.subList(0, Math.clamp(Seeds.count(8 * all.size()), 2, all.size()));
  }

  /** Returns the contents of facts.json. */
  public JsonNode facts() {
    return JsonMapper.shared().readTree(bytes("facts.json"));
  }

  /** Returns the number of members. */
  public int members() {
    return facts().get("members").size();
  }

  /** Returns the complete image of a member. */
  public byte[] image(int member) {
    return Bytes.concat(
        IMAGES.computeIfAbsent(name + "/" + member, _ -> decompress(member)).stream()
            .map(ByteBuffer::array)
            .toArray(byte[][]::new));
  }

  private List<ByteBuffer> decompress(int member) {
    try (var in = new XZInputStream(open("m" + member + ".img.xz"))) {
      List<ByteBuffer> blocks = new ArrayList<>();
      ByteBuffer previous = ByteBuffer.allocate(0);
      while (true) {
        ByteBuffer block = ByteBuffer.wrap(in.readNBytes(64 << 10));
        if (!block.hasRemaining()) {
          return blocks;
        }
        previous = block.equals(previous) ? previous : block; // Most blocks contain only zeroes.
        blocks.add(previous);
      }
    } catch (IOException e) {
      throw new AssertionError(e);
    }
  }

  private byte[] bytes(String file) {
    try (InputStream in = open(file)) {
      return in.readAllBytes();
    } catch (IOException e) {
      throw new AssertionError(e);
    }
  }

  private InputStream open(String file) throws IOException {
    InputStream in = KernelFixture.class.getResourceAsStream(ROOT + name + "/" + file);
    if (in == null) {
      throw new IOException("no resource " + ROOT + name + "/" + file);
    }
    return in;
  }

  @Override
  public String toString() {
    return name;
  }
}
