package org.apache.spark.examples;

import java.io.File;
import java.util.Random;
import java.util.stream.IntStream;
import org.apache.spark.SparkConf;
import org.apache.spark.api.java.JavaPairRDD;
import org.apache.spark.api.java.JavaSparkContext;
import scala.Tuple2;

/**
 * A stand-in for Spark's example of this name, whose jar is not part of the pyspark package.
 *
 * <p>It takes the same arguments: mappers, pairs from each, bytes in a value, and reducers. It
 * counts the groups of a shuffle, waits for the file /tmp/again, and counts them once more. A test
 * can replace an executor in between.
 */
public final class GroupByTest {
  public static void main(String[] arguments) throws InterruptedException {
    int mappers = Integer.parseInt(arguments[0]);
    int pairs = Integer.parseInt(arguments[1]);
    int valueBytes = Integer.parseInt(arguments[2]);
    int reducers = Integer.parseInt(arguments[3]);
    try (JavaSparkContext spark = new JavaSparkContext(new SparkConf().setAppName("GroupBy"))) {
      JavaPairRDD<Integer, Iterable<byte[]>> groups =
          spark
              .parallelize(IntStream.range(0, mappers).boxed().toList(), mappers)
              .flatMapToPair(
                  mapper ->
                      IntStream.range(mapper * pairs, (mapper + 1) * pairs)
                          .mapToObj(key -> new Tuple2<>(key, randomBytes(key, valueBytes)))
                          .iterator())
              .groupByKey(reducers);
      System.out.println("first count: " + groups.count());
      while (!new File("/tmp/again").exists()) {
        Thread.sleep(500);
      }
      System.out.println("second count: " + groups.count());
    }
  }

  private static byte[] randomBytes(int seed, int count) {
    byte[] bytes = new byte[count];
    new Random(seed).nextBytes(bytes);
    return bytes;
  }
}
